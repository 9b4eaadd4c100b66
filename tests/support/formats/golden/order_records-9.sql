
ALTER TABLE order_records
    -- NULL if the order has no entries, or has not changed since the ledger was opened.
    ADD COLUMN entries jsonb,
    ADD COLUMN ready jsonb,
    -- Encrypted, like delivery.
    ADD COLUMN note bytea,
    -- From here on derived from the record. The first two follow utils/domain/ledger.py.
    ADD COLUMN implied_entries jsonb,
    ADD COLUMN is_simulated boolean,
    -- From the first entry to the last, in Unix milliseconds.
    ADD COLUMN entry_times int8range,
    ADD COLUMN is_to_be_packed boolean,
    ADD COLUMN is_ready boolean,
    -- Like derived_index, which earlier programs and old backups set without knowing these columns.
    ADD COLUMN ledger_index bigint;
CREATE INDEX order_records_to_derive_with_ledger ON order_records (changed_index)
    WHERE derived_index IS DISTINCT FROM changed_index
        OR state = 'approved'
        AND (copies_index IS DISTINCT FROM changed_index OR ledger_index IS DISTINCT FROM changed_index);
CREATE INDEX order_records_by_entry_times ON order_records USING gist (entry_times) WHERE entry_times IS NOT NULL;
CREATE INDEX order_records_to_be_packed ON order_records (position) WHERE is_to_be_packed;
CREATE INDEX order_records_ready ON order_records (position) WHERE is_ready;
CREATE INDEX order_records_by_ready_list ON order_records ((ready->>'packing_list')) WHERE ready IS NOT NULL;
CREATE INDEX order_records_with_note ON order_records (recorded_at) WHERE note IS NOT NULL;
ANALYZE order_records
