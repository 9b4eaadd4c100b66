CREATE TABLE IF NOT EXISTS covers (
    -- The SHA-256 of the image, in hexadecimal.
    digest    text PRIMARY KEY,
    image     bytea NOT NULL,
    stored_at timestamptz NOT NULL DEFAULT now()
);
-- WebP is already compressed.
ALTER TABLE covers ALTER COLUMN image SET STORAGE EXTERNAL;
