
ALTER TABLE order_records
    -- NULL unless fraud detection marked the order for review.
    ADD COLUMN review_reasons jsonb,
    -- From here on derived from the record, for searches and sums (order_queue/record_search.py).
    ADD COLUMN status text,
    ADD COLUMN needs_attention boolean,
    ADD COLUMN needs_review boolean,
    ADD COLUMN has_waiting_mail boolean,
    ADD COLUMN titles text,
    ADD COLUMN title_trigrams tsvector,
    ADD COLUMN paid_cents bigint,
    ADD COLUMN refunded_cents bigint,
    ADD COLUMN tax_refunded_cents bigint,
    -- Differs from changed_index if an earlier program wrote the row. The queue then derives the columns again.
    ADD COLUMN derived_index bigint;
CREATE INDEX order_records_to_derive ON order_records (changed_index)
    WHERE derived_index IS DISTINCT FROM changed_index;
CREATE INDEX order_records_by_status ON order_records (status, position);
CREATE INDEX order_records_by_day ON order_records (((accepted_at AT TIME ZONE 'UTC')::date), position);
CREATE INDEX order_records_by_32_days
    ON order_records ((date_bin('32 days', accepted_at AT TIME ZONE 'UTC', 'epoch')::date), position);
CREATE INDEX order_records_by_title ON order_records USING gin (title_trigrams) WITH (gin_pending_list_limit = 64);
CREATE INDEX order_records_by_packing_list ON order_records ((sent->>'packing_list'), position) WHERE sent IS NOT NULL;
CREATE INDEX order_records_sent ON order_records (position) WHERE sent IS NOT NULL;
CREATE INDEX order_records_with_address ON order_records (position) WHERE delivery <> '';
CREATE INDEX order_records_needing_attention ON order_records (position) WHERE needs_attention;
CREATE INDEX order_records_needing_review ON order_records (position) WHERE needs_review;
CREATE INDEX order_records_with_waiting_mail ON order_records (position) WHERE has_waiting_mail
