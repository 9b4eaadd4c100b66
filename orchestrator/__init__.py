"""The orchestrator: serves the REST API and the storefront's pages, and takes each checkout to the order queue.

It keeps no durable state, so any number of replicas can run. To follow an order, read:

1. web/edge.py and web/admission.py, which decide whether a request is served now;
2. routes.py, the REST routes, whose request and response bodies are in api/;
3. checkout.py, which prices the order with sale.py and pricing.py, has it verified, and enqueues it;
4. verification.py, which calls the three verification services, and clients/verification.py with those RPCs;
5. status/order_lookup.py, which waits for the result.

composition.py connects these to the gRPC clients in clients/, the books in catalogue/ and the pages in storefront/.
The shop adds its bills, email and order pages through extension.py.
"""
