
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
