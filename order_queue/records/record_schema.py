"""The schema of the PostgreSQL table of completed orders."""

from typing import Final

COMPONENT: Final = "order_records"
# Schema migrations (see utils.storage.schema). Released steps must not change, not even their comments.
STEPS: Final = (
    b"""
CREATE TABLE IF NOT EXISTS order_records (
    order_id           text PRIMARY KEY,
    state              text NOT NULL CHECK (state IN ('approved', 'rejected')),
    -- The queue's log indexes at which the order arrived and ended.
    position           bigint NOT NULL,
    ended_index        bigint NOT NULL,
    -- Keyed hash of the request's body.
    fingerprint        bytea NOT NULL,
    risk_score         integer NOT NULL,
    reasons            jsonb NOT NULL,
    confirmation_code  text NOT NULL,
    -- From here on NULL for an order that verification rejected.
    items              jsonb,
    shipping_cents     bigint,
    amount_cents       bigint,
    payment_method     text,
    payment_brand      text,
    payment_last_four  text,
    suggested_books    jsonb,
    discount_code      text,
    clock              jsonb,
    customer_hash      text,
    accepted_at        timestamptz,
    recorded_at        timestamptz NOT NULL DEFAULT now()
);
-- Packed events (utils.clocks.story).
ALTER TABLE order_records ADD COLUMN IF NOT EXISTS story bytea[] NOT NULL DEFAULT '{}';
CREATE INDEX IF NOT EXISTS order_records_by_age ON order_records (recorded_at, ended_index);
-- Suggestions ask for a customer's latest orders.
CREATE INDEX IF NOT EXISTS order_records_by_customer ON order_records (customer_hash, ended_index)
""",
    b"""
ALTER TABLE order_records
    -- NULL for an order that no operator has taken back.
    ADD COLUMN refund jsonb,
    -- The queue's log index since which the record is as it is; 0 where an earlier program wrote it.
    ADD COLUMN changed_index bigint NOT NULL DEFAULT 0
""",
    b"""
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
""",
    b"""
ALTER TABLE order_records
    -- NULL in the rows of earlier programs, which means euros, no tax and no email.
    ADD COLUMN currency text,
    ADD COLUMN tax_cents bigint,
    ADD COLUMN tax_percent text,
    ADD COLUMN notify boolean,
    ADD COLUMN mails jsonb,
    ADD COLUMN revised_index bigint,
    -- From here on NULL if the payment was simulated.
    ADD COLUMN terms jsonb,
    ADD COLUMN bill jsonb,
    -- Derived from the record, for filters.
    ADD COLUMN bill_state text,
    ADD COLUMN is_to_be_sent boolean,
    ADD COLUMN needs_personal_data boolean;
DROP INDEX order_records_to_be_sent;
CREATE INDEX order_records_to_be_sent ON order_records (position)
    WHERE state = 'approved' AND refund IS NULL AND sent IS NULL AND delivery <> '' AND is_to_be_sent IS NOT FALSE;
CREATE INDEX order_records_by_bill_state ON order_records (bill_state, position) WHERE bill_state IS NOT NULL
""",
    b"""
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
""",
    b"""
-- The SQL form of utils/domain/lab_orders.py. Unlike a column, it also holds for the rows of an old backup.
CREATE OR REPLACE FUNCTION is_lab_order(items jsonb, terms jsonb) RETURNS boolean LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN coalesce(
    terms IS NULL
        AND items->0->>'title' ~ '^Lab Edition [0123456789abcdef]{4}(, last copy [0123456789]+)?$'
        AND items->1 IS NULL
        AND (items->0) - 'title' - 'quantity' = '{"unit_price_cents": 1500}',
    false
);
CREATE INDEX order_records_from_lab ON order_records (position) WHERE is_lab_order(items, terms);
CREATE INDEX order_records_not_from_lab ON order_records (position) WHERE NOT is_lab_order(items, terms);
DROP INDEX order_records_to_be_sent;
CREATE INDEX order_records_to_be_sent ON order_records (position)
    WHERE state = 'approved' AND refund IS NULL AND sent IS NULL AND delivery <> '' AND is_to_be_sent IS NOT FALSE
        AND NOT is_lab_order(items, terms);
-- The planner needs to know the share of the lab's orders.
CREATE STATISTICS order_records_lab_share ON (is_lab_order(items, terms)) FROM order_records;
ANALYZE order_records
""",
    b"""
ALTER TABLE order_records
    -- NULL if the total is only the items and the shipping.
    ADD COLUMN adjustments jsonb,
    -- NULL in the rows of earlier programs and old backups. Only these need the function is_lab_order.
    ADD COLUMN from_lab boolean;
DROP INDEX order_records_from_lab, order_records_not_from_lab, order_records_to_be_sent;
CREATE INDEX order_records_from_lab ON order_records (position) WHERE coalesce(from_lab, is_lab_order(items, terms));
CREATE INDEX order_records_not_from_lab ON order_records (position)
    WHERE NOT coalesce(from_lab, is_lab_order(items, terms));
CREATE INDEX order_records_to_be_sent ON order_records (position)
    WHERE state = 'approved' AND refund IS NULL AND sent IS NULL AND delivery <> '' AND is_to_be_sent IS NOT FALSE
        AND NOT coalesce(from_lab, is_lab_order(items, terms));
DROP STATISTICS order_records_lab_share;
CREATE STATISTICS order_records_lab_share ON (coalesce(from_lab, is_lab_order(items, terms))) FROM order_records;
ANALYZE order_records
""",
    b"""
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
""",
    b"""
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
""",
    b"""
-- NULL if the order has none. Each statement is encrypted like delivery, and then encoded in base64.
ALTER TABLE order_records ADD COLUMN withdrawals jsonb;
CREATE INDEX order_records_with_statement ON order_records (recorded_at) WHERE withdrawals @? '$[*].statement'
""",
    b"""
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
""",
)
