
ALTER TABLE order_records
    -- Sealed (utils/sealing.py). Empty if there is nothing to deliver the order by, or if that was erased.
    ADD COLUMN delivery bytea NOT NULL DEFAULT '',
    -- NULL for an order that no operator has sent.
    ADD COLUMN sent jsonb,
    ADD COLUMN erased_index bigint NOT NULL DEFAULT 0;
CREATE INDEX order_records_by_position ON order_records (position);
CREATE INDEX order_records_to_be_sent ON order_records (position)
    WHERE state = 'approved' AND refund IS NULL AND sent IS NULL AND delivery <> '';
CREATE INDEX order_records_with_customer ON order_records (recorded_at) WHERE customer_hash <> ''
