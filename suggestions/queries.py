"""Contains the SQL queries of book_store.py. `<=>` is pgvector's cosine distance.

No query reads more than a fixed number of books. Each tsquery is wrapped in a subquery to hide it from the planner. The
planner would otherwise choose a sequential scan for common words. That scan reads every book if the words never occur
together.
"""

# ruff: noqa: S608 (only constants are interpolated)

from typing import Final

# PostgreSQL applies the WHERE clause after the HNSW index scan, so iterative_scan is needed to keep scanning until
# enough rows match. Parallel workers and JIT compilation are disabled, because their start-up takes longer than any of
# these queries.
SESSION: Final = (
    "-c hnsw.iterative_scan=strict_order -c statement_timeout=5s -c max_parallel_workers_per_gather=0 -c jit=off"
    # With synchronized scans, a scan would start wherever another scan stopped, so its first rows would vary.
    " -c synchronize_seqscans=off"
)
# Only this many matches are ranked, because a common word can match most of the catalogue.
MATCHES_MAX: Final = 200
# The number of books that are scanned to find out whether a word is common.
FEW_BOOKS: Final = 400

# MATERIALIZED computes the centre once, so that PostgreSQL can use the index. The basket has twice the weight of past
# purchases. The sum is not normalised, because cosine distance ignores length. A NULL centre gives no rows.
# The books in `also` join the nearest ones if they are similar enough. LATERAL with a LIMIT looks up each book by its
# id. For a plain join, the planner scans a catalogue of several thousand books.
NEAREST_TO_TASTE: Final = """
    WITH owned AS MATERIALIZED (
        SELECT book_id, coalesce(key, title) AS key,
            (SELECT embedding FROM book_embeddings WHERE book_id = books.book_id AND model = %(model)s)
        FROM books
        WHERE coalesce(key, title) = ANY(%(basket)s::text[] || %(bought)s::text[])
    ), taste AS (
        SELECT avg(embedding) FILTER (WHERE key = ANY(%(basket)s::text[])) AS wanted,
               avg(embedding) FILTER (WHERE key = ANY(%(bought)s::text[])) AS bought
        FROM owned
    ), centre AS MATERIALIZED (
        SELECT coalesce(wanted + wanted + bought, wanted, bought) AS vector FROM taste
    ), near AS (
        SELECT book_id, embedding <=> (SELECT vector FROM centre) AS distance
        FROM book_embeddings
        WHERE model = %(model)s AND book_id <> ALL(ARRAY(SELECT book_id FROM owned))
            AND (SELECT vector IS NOT NULL FROM centre)
        ORDER BY distance
        LIMIT %(limit)s
    ), also AS MATERIALIZED (
        SELECT book_id, embedding <=> (SELECT vector FROM centre) AS distance
        FROM book_embeddings
        WHERE model = %(model)s AND book_id = ANY(%(also)s::text[])
            AND book_id <> ALL(ARRAY(SELECT book_id FROM owned))
    )
    SELECT coalesce(key, title), book_id, title, author, isbn, subjects, length(description), 1 - distance
    FROM (SELECT * FROM near UNION SELECT * FROM also WHERE 1 - distance >= %(also_similarity_min)s) AS found,
        LATERAL (
            SELECT key, title, author, isbn, subjects, description FROM books WHERE book_id = found.book_id LIMIT 1
        ) AS book
    ORDER BY distance, book_id
"""

NEAREST_TO_VECTOR: Final = """
    WITH near AS (
        SELECT book_id, embedding <=> %(vector)s::vector AS distance
        FROM book_embeddings
        WHERE model = %(model)s
        ORDER BY distance
        LIMIT %(limit)s
    )
    SELECT book_id, title, author
    FROM near JOIN books USING (book_id)
    WHERE distance <= %(distance_max)s
    ORDER BY distance, book_id
"""

EXACTLY: Final = f"""
    SELECT coalesce(key, title), book_id, title, author FROM books WHERE plain_sku = %(sku)s AND plain_sku <> ''
    UNION ALL
    SELECT coalesce(key, title), book_id, title, author FROM books WHERE isbn = %(isbn)s AND isbn <> ''
    UNION ALL
    SELECT coalesce(key, title), book_id, title, author FROM books WHERE plain_title = %(title)s AND plain_title <> ''
    LIMIT {MATCHES_MAX}
"""

# Weight A marks the words of titles, authors and ISBNs. This expression has its own index.
_NAMES: Final = "ts_filter(words, '{a}')"
# The tsquery `every` requires all the words. Replacing & with | gives `some`, which requires at least one of them.
_QUERY: Final = """
    query AS MATERIALIZED (
        SELECT every, replace(every::text, '&', '|')::tsquery AS some
        FROM plainto_tsquery('english', %(words)s) AS every
    )
"""
_EVERY: Final = "(SELECT every FROM query)"
_SOME: Final = "(SELECT query.some FROM query)"

BY_NAME: Final = f"""
    WITH {_QUERY}, matches AS (
        SELECT book_id, title, author, words FROM books WHERE {_NAMES} @@ {_EVERY} LIMIT {MATCHES_MAX}
    )
    SELECT book_id, title, author FROM matches
    ORDER BY ts_rank(words, {_EVERY}) DESC, book_id
    LIMIT %(limit)s
"""


def _anywhere(query: str, condition: str) -> str:
    """Returns SQL that selects the books matching both `query` and `condition`.

    If the first FEW_BOOKS books contain enough matches, the search terms are common and only those books are searched.
    A GIN index scan would be slow for common terms, because it collects all matches before it returns any.
    """
    is_common = f"(SELECT count(*) >= greatest(%(limit)s, {FEW_BOOKS // 20}) FROM few WHERE words @@ {query})"
    return f"""
        SELECT * FROM few WHERE {is_common} AND words @@ {query} AND {condition}
        UNION ALL
        SELECT book_id, title, author, words FROM books WHERE NOT {is_common} AND words @@ {query} AND {condition}
    """


# Matches are split into four disjoint groups. The query reads the most relevant group first, and stops once it has
# enough matches. If `lacked_model` names a model, the query skips books that already have a vector from that model.
BY_WORDS: Final = f"""
    WITH {_QUERY}, few AS MATERIALIZED (
        SELECT book_id, title, author, words FROM books LIMIT {FEW_BOOKS}
    ), matches AS (
        SELECT book_id, title, author, words FROM books WHERE {_NAMES} @@ {_EVERY}
        UNION ALL
        {_anywhere(_EVERY, f"NOT {_NAMES} @@ {_EVERY}")}
        UNION ALL
        SELECT book_id, title, author, words FROM books
        WHERE {_EVERY} <> {_SOME} AND {_NAMES} @@ {_SOME} AND NOT words @@ {_EVERY}
        UNION ALL
        {_anywhere(_SOME, f"{_EVERY} <> {_SOME} AND NOT words @@ {_EVERY} AND NOT {_NAMES} @@ {_SOME}")}
        LIMIT {MATCHES_MAX}
    )
    SELECT book_id, title, author FROM matches
    WHERE %(lacked_model)s::text IS NULL
        OR (SELECT true FROM book_embeddings WHERE book_id = matches.book_id AND model = %(lacked_model)s) IS NULL
    ORDER BY ts_rank(words, {_SOME}) DESC, book_id
    LIMIT %(limit)s
"""

# Finds books whose title or author contains a word with one of the prefixes in `beginnings`, trying the longest prefix
# first. The result is empty if any book contains `word` itself. To test for that, the query first scans a few books,
# because a scan finds a common word faster than the index does.
NAMES_NEAR: Final = f"""
    WITH query AS MATERIALIZED (SELECT plainto_tsquery('english', %(word)s) AS every)
    SELECT title, author
    FROM unnest(%(beginnings)s::text[]) AS beginning, LATERAL (
        SELECT title, author FROM books WHERE {_NAMES} @@ to_tsquery('simple', beginning || ':*') LIMIT 50
    ) AS named
    WHERE NOT EXISTS (
        SELECT FROM (SELECT words FROM books LIMIT {FEW_BOOKS}) AS few WHERE words @@ {_EVERY}
        UNION ALL
        (SELECT FROM books WHERE words @@ {_EVERY} LIMIT {MATCHES_MAX})
    )
    LIMIT 50
"""

# The order queue creates and writes the table order_records. An item's `title` is the book's key.
# Anybody can type a customer's contact, so only simulated orders count.
BOUGHT: Final = """
    SELECT DISTINCT item ->> 'title'
    FROM (
        SELECT items FROM order_records
        WHERE customer_hash = %(customer_hash)s AND state = 'approved' AND terms IS NULL
        ORDER BY ended_index DESC
        LIMIT %(orders)s
    ) AS latest, jsonb_array_elements(items) AS item
"""

# An order has the status 'approved' once it is paid. It counts once, however many copies it has, so that one school's
# order makes no best seller. Rows of earlier versions have NULL in the derived columns.
ORDERS_BY_BOOK: Final = """
    SELECT item ->> 'title' AS key, count(DISTINCT position) AS orders
    FROM (
        SELECT position, items, needs_review, coalesce(is_simulated, terms IS NULL) AS is_simulated
        FROM order_records
        WHERE status = 'approved'
        ORDER BY position DESC
        LIMIT %(orders)s
    ) AS latest, jsonb_array_elements(items) AS item
    WHERE needs_review IS NOT TRUE AND NOT (is_simulated AND %(is_live)s)
    GROUP BY 1
    ORDER BY orders DESC, key
    LIMIT %(books)s
"""

HAS_ORDERS: Final = "SELECT to_regclass('order_records') IS NOT NULL"
