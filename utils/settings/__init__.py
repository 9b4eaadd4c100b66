"""The shop's settings, as people write them and as the database stores them."""
