"""RPC between the services, on top of gRPC.

Services use generated stubs and servicers as usual. Underneath, all unary calls to a peer share one stream, which costs
far less CPU time than a gRPC call for each. Every call has a timeout. Read in this order:

1. errors.py: how a call can fail.
2. channel.py, peer.py and stream.py: the client for one peer, and its shared connection. health.py and names.py have
   what the process knows about the peer.
3. server.py, gate.py and dispatch.py: how a call is received, authorised and run.
4. cluster.py and replicas.py: the clients that find a leader, or any live replica.
5. detours.py and links.py: how calls get around a faulty link.
6. batching.py and blocking.py: many items in one call, and calls from threads.

service.py runs a service's process, and transport.py has gRPC's options and TLS. mirror.py converts between a struct
and the message that has the same fields.
"""
