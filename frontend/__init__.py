"""The storefront's web server, and its scripts and styles in page/.

server.py serves the files, and proxy.py forwards the requests for pages to the orchestrator. In containers, nginx.conf
does both. The scripts call the REST API directly: start at page/js/checkout.js, and then read order.js and shop.js.
"""
