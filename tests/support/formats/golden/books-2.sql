-- Titles can be edited and need not be unique, so orders name a book by its key.
ALTER TABLE books DROP CONSTRAINT books_title_key;

-- The previous version of the program leaves the key NULL. In its rows, the title is the key.
ALTER TABLE books
    ADD COLUMN key text,
    ADD COLUMN also_called text[] NOT NULL DEFAULT '{}',
    ADD COLUMN isbn text NOT NULL DEFAULT '',
    -- The next two columns are normalised for exact matching.
    ADD COLUMN plain_sku text NOT NULL DEFAULT '',
    ADD COLUMN plain_title text NOT NULL DEFAULT '';

CREATE INDEX books_by_key ON books (coalesce(key, title));
CREATE INDEX books_by_isbn ON books (isbn) WHERE isbn <> '';
CREATE INDEX books_by_sku ON books (plain_sku) WHERE plain_sku <> '';
CREATE INDEX books_by_title ON books (plain_title) WHERE plain_title <> '';
-- Weight A marks the words of titles, authors and ISBNs.
CREATE INDEX books_by_name ON books USING gin (ts_filter(words, '{a}'));

-- The epoch changes when anything other than an indexer changes or deletes books. An indexer can therefore detect lost
-- books by reading one row. The trigger runs first, so that all such writers take their locks in the same order.
CREATE TABLE books_epoch AS SELECT gen_random_uuid() AS epoch;

CREATE FUNCTION start_books_epoch() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE books_epoch SET epoch = gen_random_uuid();
    RETURN NULL;
END
$$;

CREATE TRIGGER other_writer BEFORE UPDATE OR DELETE OR TRUNCATE ON books FOR EACH STATEMENT
    WHEN (current_setting('bookstore.writer', true) IS DISTINCT FROM 'indexer')
    EXECUTE FUNCTION start_books_epoch();
