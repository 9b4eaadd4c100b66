"""Derives the queue's TEXT_KEY: `python -m utils.storage.text_key <order_id_key >text_key`.

The derivation is one-way, so TEXT_KEY decrypts no address. It must never change, because backups hold only its source.
"""

import hmac
import sys


def text_key_of(order_id_key: str) -> str:
    return hmac.digest(order_id_key.encode(), b"texts of the order queue", "sha256").hex()


if __name__ == "__main__":
    source = sys.stdin.read().strip()
    if not source:
        sys.exit("Standard input must hold the secret order_id_key.")
    sys.stdout.write(text_key_of(source))
