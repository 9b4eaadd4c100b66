"""The SQL of book_store.py. `<=>` is pgvector's cosine distance."""

from typing import Final

# WHERE filters rows after the HNSW index scan. iterative_scan continues that scan until LIMIT rows match.
SESSION: Final = "-c hnsw.iterative_scan=strict_order -c statement_timeout=5s"

# MATERIALIZED computes the centre once, so that PostgreSQL can use the index. The basket has twice the weight of past
# purchases. The sum is not normalised, because cosine distance ignores length. A NULL centre gives no rows.
NEAREST_TO_TASTE: Final = """
    WITH taste AS (
        SELECT avg(embedding) FILTER (WHERE title = ANY(%(basket)s::text[])) AS wanted,
               avg(embedding) FILTER (WHERE title = ANY(%(bought)s::text[])) AS bought
        FROM book_embeddings JOIN books USING (book_id)
        WHERE model = %(model)s AND title = ANY(%(basket)s::text[] || %(bought)s::text[])
    ), centre AS MATERIALIZED (
        SELECT coalesce(wanted + wanted + bought, wanted, bought) AS vector FROM taste
    ), near AS (
        SELECT book_id, embedding <=> (SELECT vector FROM centre) AS distance
        FROM book_embeddings
        WHERE model = %(model)s AND book_id <> ALL(ARRAY(
            SELECT book_id FROM books WHERE title = ANY(%(basket)s::text[] || %(bought)s::text[])
        ))
        ORDER BY distance
        LIMIT %(limit)s
    )
    SELECT book_id, title, author
    FROM near JOIN books USING (book_id)
    WHERE distance IS NOT NULL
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

# Weight A marks the words of titles, authors and ISBNs in the `words` tsvector.
BY_NAME: Final = """
    SELECT book_id, title, author
    FROM books, plainto_tsquery('english', %(words)s) AS query
    WHERE ts_filter(words, '{a}') @@ query
    ORDER BY ts_rank(words, query) DESC, book_id
    LIMIT %(limit)s
"""

# Finds books whose title or author has a word that starts with `beginning`. Finds none if any book contains `word`.
NAMES_NEAR: Final = """
    SELECT title, author
    FROM books
    WHERE ts_filter(words, '{a}') @@ to_tsquery('simple', %(beginning)s || ':*')
        AND NOT EXISTS (SELECT FROM books WHERE words @@ plainto_tsquery('english', %(word)s))
"""

# Replacing & with | matches any of the words. If `lacked_model` is set, books with a vector of that model are skipped.
BY_WORDS: Final = """
    SELECT book_id, title, author
    FROM books, CAST(replace(plainto_tsquery('english', %(words)s)::text, '&', '|') AS tsquery) AS query
    WHERE words @@ query AND (%(lacked_model)s::text IS NULL OR NOT EXISTS (
        SELECT FROM book_embeddings AS vector WHERE vector.book_id = books.book_id AND model = %(lacked_model)s
    ))
    ORDER BY ts_rank(words, query) DESC, book_id
    LIMIT %(limit)s
"""

# The order queue creates and writes the table order_records.
BOUGHT: Final = """
    SELECT DISTINCT item ->> 'title'
    FROM (
        SELECT items FROM order_records
        WHERE customer_hash = %(customer_hash)s AND state = 'approved'
        ORDER BY ended_index DESC
        LIMIT %(orders)s
    ) AS latest, jsonb_array_elements(items) AS item
"""

UPSERT_BOOK: Final = """
    INSERT INTO books AS old (book_id, title, author, year, subjects, description, words)
    VALUES (
        %(book_id)s, %(title)s, %(author)s, %(year)s, %(subjects)s, %(description)s,
        setweight(to_tsvector('english', %(title_words)s), 'A')
            || setweight(to_tsvector('english', %(author_words)s), 'A')
            || setweight(to_tsvector('simple', %(isbn)s), 'A')
            || setweight(to_tsvector('english', %(subject_words)s), 'B')
            || setweight(to_tsvector('english', %(description_words)s), 'C')
    )
    ON CONFLICT (book_id) DO UPDATE
    SET (title, author, year, subjects, description, words) = (
        excluded.title, excluded.author, excluded.year, excluded.subjects, excluded.description, excluded.words
    )
    WHERE (old.title, old.author, old.year, old.subjects, old.description, old.words) IS DISTINCT FROM
        (excluded.title, excluded.author, excluded.year, excluded.subjects, excluded.description, excluded.words)
"""

UPSERT_VECTOR: Final = """
    INSERT INTO book_embeddings (book_id, model, text_sha256, embedding) VALUES (%s, %s, %s, %s::vector)
    ON CONFLICT (book_id, model) DO UPDATE
    SET (text_sha256, embedding) = (excluded.text_sha256, excluded.embedding)
"""
