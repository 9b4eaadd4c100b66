
ALTER TABLE order_records
    -- The fields of the record that have no column of their own, or NULL if all have their defaults.
    ADD COLUMN more_fields jsonb,
    -- Derived from the record: its lists (utils/domain/order_lists.py) and the numbers of its documents, or NULL.
    ADD COLUMN tags text[],
    -- Like derived_index, which earlier programs and old backups set without knowing this column.
    ADD COLUMN tags_index bigint;
CREATE INDEX order_records_to_derive_with_tags ON order_records (changed_index)
    WHERE derived_index IS DISTINCT FROM changed_index
        OR state = 'approved'
        AND (copies_index IS DISTINCT FROM changed_index OR ledger_index IS DISTINCT FROM changed_index
            OR tags_index IS DISTINCT FROM changed_index AND (bill IS NOT NULL OR erased_index > 0));
CREATE INDEX order_records_by_tag ON order_records USING gin (tags) WITH (gin_pending_list_limit = 64)
    WHERE tags IS NOT NULL;
ANALYZE order_records
