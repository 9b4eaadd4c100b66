"""A client for single-turn prompts to a generative model. Every caller needs a fallback. Start with `client`."""
