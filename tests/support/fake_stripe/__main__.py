"""Runs the fake Stripe until Ctrl-C, to try a shop by hand."""

import argparse
import contextlib
import threading

from tests.support.fake_stripe import FakeStripe


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.support.fake_stripe", description=__doc__)
    parser.add_argument("--port", type=int, default=12111, help="the port on loopback (default: %(default)s)")
    parser.add_argument("--latency", type=float, default=0, metavar="SECONDS", help="how long each request takes")
    arguments = parser.parse_args()
    with FakeStripe(port=arguments.port, latency_s=arguments.latency) as stripe:
        print("This is not Stripe, and no money moves. Start the shop with:")
        print(f"export STRIPE_API_BASE={stripe.url} STRIPE_SECRET_KEY={stripe.key}", flush=True)
        with contextlib.suppress(KeyboardInterrupt):
            threading.Event().wait()
        for order, entry in stripe.ledger().items():
            print(f"{order}: paid {entry.paid}, refunded {entry.refunded} ({entry.currency}, in Stripe's units)")


if __name__ == "__main__":
    main()
