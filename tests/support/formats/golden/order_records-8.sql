
ALTER TABLE order_records
    -- Derived from the record (utils/domain/copies.py): copies by book key, or NULL if there are none.
    ADD COLUMN committed_copies jsonb,
    ADD COLUMN changing_copies jsonb,
    -- Like derived_index, which earlier programs and old backups set without knowing these two columns.
    ADD COLUMN copies_index bigint;
-- Rejected orders, and shipped ones without a refund, have no such copies, so NULL is already right for them.
CREATE INDEX order_records_to_derive_with_copies ON order_records (changed_index)
    WHERE derived_index IS DISTINCT FROM changed_index
        OR copies_index IS DISTINCT FROM changed_index AND state = 'approved'
        AND (sent IS NULL OR refund IS NOT NULL OR bill->'refunds'->0 IS NOT NULL OR committed_copies IS NOT NULL);
CREATE INDEX order_records_with_committed_copies ON order_records (position) WHERE committed_copies IS NOT NULL;
CREATE INDEX order_records_by_book ON order_records USING gin (jsonb_path_query_array(items, '$[*].title'))
    WITH (gin_pending_list_limit = 64);
ANALYZE order_records
