"""Dumps the bookstore's PostgreSQL tables for the leak search."""

import psycopg


def tables_of(dsn: str) -> list[tuple[str, bytes]]:
    """Returns the rows of each table as text, including the recent queries in pg_stat_activity."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        names = connection.execute(
            "SELECT format('%I.%I', schemaname, tablename) FROM pg_tables"
            " WHERE schemaname NOT IN ('pg_catalog', 'information_schema')"
        ).fetchall()
        queries = {name: f"SELECT t::text FROM {name} t" for (name,) in names}
        queries["pg_stat_activity"] = "SELECT t::text FROM pg_stat_activity t"
        assert {"public.order_records", "public.books"} <= queries.keys()
        return [
            (f"table {name}", "\n".join(row for (row,) in connection.execute(query).fetchall()).encode())
            for name, query in queries.items()
        ]
