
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
