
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
