"""Adds ProviderService to the payment service."""

from collections.abc import Sequence
from contextlib import AsyncExitStack

from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from payment.extension import Extension
from utils.config import from_environment


class ShopExtension(Extension):
    def servicers(self, stack: AsyncExitStack) -> Sequence[object]:
        """The providers keep no state, so they need no leader. Raises ConfigError."""
        config = from_environment(StripeConfig)
        if not config.key:
            return (ProviderServicer(stripe=None),)
        # The SDK is large, and most shops lack a key.
        from bookstore.shop.extensions.payment.stripe_provider import StripeProvider  # noqa: PLC0415

        stripe = StripeProvider(config)
        stack.push_async_callback(stripe.disconnect)
        return (ProviderServicer(stripe),)
