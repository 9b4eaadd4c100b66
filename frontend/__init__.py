"""The storefront's web server, and its scripts and styles in page/.

server.py serves the files, and proxy.py forwards pages and the scripts' REST calls to the orchestrator. In containers,
nginx.conf does both. To read the scripts, start at page/js/checkout.js, and then read order.js and shop.js.
"""
