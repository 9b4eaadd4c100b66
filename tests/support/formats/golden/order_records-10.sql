
-- NULL if the order has none. Each statement is encrypted like delivery, and then encoded in base64.
ALTER TABLE order_records ADD COLUMN withdrawals jsonb;
CREATE INDEX order_records_with_statement ON order_records (recorded_at) WHERE withdrawals @? '$[*].statement'
