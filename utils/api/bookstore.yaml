openapi: 3.1.0
info:
  title: Bookstore checkout
  version: 3.0.0
  summary: Order books and track orders.
  description: |
    Money is an integer number of the currency's minor units, which field names call cents. Every error is JSON:
    `{"error": {"code", "message"}}`. The `code` is for programs, and the `message` for people. `reasons` name the
    invalid fields. A 503 or 504 never means that an order was rejected; its message says what to do. An unknown path
    gets 404 `not_found`, and an unsupported method gets 405 `method_not_allowed`, with `Allow`. Messages that a
    customer may see are in the shop's language. Codes, pointers and statuses never change with it.

    A shop that offers a real payment method is live. There, "Order Approved" means that the copies are reserved, and
    `bill.state` says whether they are paid. A live shop shows no risk score, vector clock, event history, node name,
    fraud rule or refund reason. Its fraud checks report the code `fraud_suspected`, with advice for the customer.

    A checkout is safe to retry with the same `Idempotency-Key`. The same body gives the same order and the same
    response, and a different body gives 422. After a 503, the retry is processed again. Without a key, each request is
    a new order. Use a new key to correct a rejected order. With the old key, a body that differs only in `cvv` gets the
    old response, because the shop stores nothing derived from that code.

    The service handles 256 concurrent requests, and 128 from one IP address. It starts checkouts only as fast as orders
    complete, and a checkout waits up to 4 s for its turn. Beyond these limits it responds with 503 or 429, and with a
    `Retry-After` of up to 60 s. Requests about accepted orders have priority. A body must arrive within 5 s, or the
    response is 408. A request that is not valid HTTP gets 400, 414 or 431 without a body.

    Every response except this file has `Cache-Control: no-store`, because it can be stale a moment later.
servers:
  - url: http://localhost:8081
paths:
  /:
    get:
      operationId: getIndex
      summary: The API's index
      responses:
        "200":
          description: The API's name, and the path of this file.
          headers:
            Link:
              description: A `service-desc` link (RFC 8631) to this file.
              schema: {type: string}
          content:
            application/json:
              schema:
                type: object
                required: [name, description, openapi]
                properties:
                  name: {type: string}
                  description: {type: string}
                  openapi: {type: string, format: uri-reference}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /openapi.yaml:
    get:
      operationId: getDescription
      summary: This file
      responses:
        "200":
          description: This file, in the version of the running release.
          content:
            application/yaml: {}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /shop:
    get:
      summary: The shop's settings
      description: The settings come from the same cache as the prices, so a change takes about a second to appear.
      responses:
        "200":
          description: The current settings, or those of the demonstration shop if none were imported.
          headers:
            Settings-Version:
              description: The version of the settings in the database, or 0 if there are none.
              schema: {type: integer, minimum: 0}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Shop"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /quote:
    post:
      summary: What a basket costs with each delivery option
      description: Orders nothing, and does not check the stock.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/QuoteRequest"}
      responses:
        "200":
          description: The totals that a checkout would charge now.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Quote"}
        "400":
          description: |
            `body_invalid` or `request_invalid`, as for a checkout. The reason `book_unknown` means that the shop does
            not sell one of the books.
          content: &error
            application/json:
              schema: {$ref: "#/components/schemas/Error"}
        "408": {$ref: "#/components/responses/BodyTooSlow"}
        "409":
          description: "`book_ambiguous`: an item's `name` matches several books. Use the id of one of `candidates`."
          content: *error
        "413": {$ref: "#/components/responses/BodyTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  # The same operations, for a proxy that forwards only /v2.
  /v2/shop: {$ref: "#/paths/~1shop"}
  /v2/quote: {$ref: "#/paths/~1quote"}
  /checkout:
    post:
      operationId: checkout
      summary: Order books and wait for the result
      description: |
        Responds when the order has completed and, for Stripe, has its `bill.url`. A rejected order is a 200 with
        `"status": "Order Rejected"` and all reasons. A 400 means that the body is malformed, or asks for something that
        the shop does not offer.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody: &checkout
        $ref: "#/components/requestBodies/Checkout"
      responses:
        "200":
          description: The order has completed, and is approved or rejected.
          content: &endedOrder
            application/json:
              schema: {$ref: "#/components/schemas/EndedOrder"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "408": {$ref: "#/components/responses/BodyTooSlow"}
        "409": {$ref: "#/components/responses/CheckoutConflict"}
        "413": {$ref: "#/components/responses/BodyTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/KeyReused"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504":
          description: |
            `order_pending`: the order was accepted, but has not completed or has no payment page yet. Poll `Location`.
          headers:
            Location: {$ref: "#/components/headers/Location"}
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
          content: *error
  /v2/checkout:
    post:
      operationId: checkoutAsync
      summary: Order books and poll for the result
      description: |
        Responds once the order is verified and stored. Poll `GET /v2/orders/{orderId}` for its status. A retry with the
        same `Idempotency-Key` gets the same response, even if the order has completed since.

        With `Prefer: wait=N`, an order that completes within N seconds (at most 20) is returned as by `POST /checkout`,
        and needs no poll. A rejection by verification is still a 400.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
        - name: Prefer
          in: header
          description: |
            `wait=N` (RFC 7240): wait for the result. `summary`: add that field to it. `respond-async`: respond with 202
            instead of 200, and ignore `wait`.
          schema: {type: string}
          example: respond-async
      requestBody: *checkout
      responses:
        "200":
          description: The order is accepted, and will be approved or rejected later. With `wait`, it may have completed.
          headers:
            Location: {$ref: "#/components/headers/Location"}
            Preference-Applied:
              schema: {type: string}
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/AcceptedOrder"}
                  - {$ref: "#/components/schemas/EndedOrder"}
        "202":
          description: The order is accepted, and the client prefers `respond-async`.
          headers:
            Location: {$ref: "#/components/headers/Location"}
            Preference-Applied:
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/AcceptedOrder"}
        "400":
          description: |
            `order_rejected`: verification rejected the order for the given `reasons`. The other codes are those of
            `POST /checkout`, and mean that the request is malformed.
          headers:
            Location: {$ref: "#/components/headers/Location"}
          content: *error
        "408": {$ref: "#/components/responses/BodyTooSlow"}
        "409": {$ref: "#/components/responses/CheckoutConflict"}
        "413": {$ref: "#/components/responses/BodyTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "422": {$ref: "#/components/responses/KeyReused"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v2/checkout/check:
    post:
      operationId: checkCheckout
      summary: Every mistake in a checkout request
      description: |
        Applies the checkout's rules for the fields' types, the customer, the addresses, the delivery option, the
        payment method and the terms. It orders and stores nothing. It does not check cards, prices, stock or fraud, so
        leave out `creditCard` and `bankAccount`. Unlike a checkout, it does not replace an address whose fields are
        empty with the other one: leave out an address that does not apply.
      requestBody: *checkout
      responses:
        "200":
          description: One reason for each field with a mistake, in a customer's words. There may be none.
          content:
            application/json:
              schema:
                type: object
                required: [reasons]
                properties:
                  reasons: &reasons
                    type: array
                    items: {$ref: "#/components/schemas/Reason"}
        "400":
          description: "`body_invalid`: the body is not a JSON object."
          content: *error
        "408": {$ref: "#/components/responses/BodyTooSlow"}
        "409":
          description: "`orders_paused`, as for a checkout."
          content: *error
        "413": {$ref: "#/components/responses/BodyTooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v2/checkout/outcome:
    post:
      operationId: checkoutOutcome
      summary: The outcome of a checkout whose response was lost
      description: |
        Send only the `Idempotency-Key` of the checkout. If the order was accepted, the response is its current state.
        If not, the order is now rejected with the reason `withdrawn`, and a request that is still in flight orders
        nothing. The client can then safely order again with a new key. With the old key it gets 422.
        A live shop looks up only a key of 32 or more characters, because a shorter one can be guessed.
      parameters:
        - name: Idempotency-Key
          in: header
          required: true
          description: The key of the checkout.
          schema: {$ref: "#/components/schemas/IdempotencyKey"}
          example: 8e03978e-40d5-43dd-bc93-6894a57f9324
      responses:
        "200":
          description: The order's current state.
          content: &order
            application/json:
              schema: {$ref: "#/components/schemas/Order"}
        "400":
          description: "`idempotency_key_invalid`: the key is missing, malformed, or too short for a live shop."
          content: *error
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v2/orders/{orderId}:
    get:
      operationId: getOrder
      summary: An order's status
      description: |
        Linearizable. `Prefer: wait=N` long-polls for up to N seconds (at most 20) until the order completes and its
        bill has a payment page or has finished closing. Such a bill is awaited for 2 s even without the header. The
        request also prompts the shop to ask Stripe about a due bill, so a later request can show the payment.
      parameters:
        - $ref: "#/components/parameters/OrderId"
        - name: Prefer
          in: header
          description: "`wait=N` (RFC 7240): wait up to N seconds for the order to complete. `summary`: add that field."
          schema: {type: string}
          example: wait=10
      responses:
        "200":
          description: The order's current state.
          content: *order
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v2/orders/{orderId}/cancel:
    post:
      operationId: cancelOrder
      summary: Give up an unpaid Stripe order
      description: |
        Makes the payment page expire, returns the copies to the stock, and waits for the outcome. If the payment came
        first, the order stands. The request is safe to repeat.
      parameters: &orderId
        - $ref: "#/components/parameters/OrderId"
      responses:
        "200":
          description: |
            The order's current state. `bill.state` is `lapsed` if the order is cancelled, and `closing` if Stripe has
            not confirmed that yet. A paid or rejected order is returned unchanged.
          content: *endedOrder
        "404": {$ref: "#/components/responses/NotFound"}
        "409":
          description: "`not_cancellable`: the order has another payment method, so only the shop can cancel it."
          content: *error
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v2/orders/{orderId}/trace:
    get:
      operationId: traceOrder
      summary: An order's event history
      description: |
        Lists the order's events in causal order, with their vector clocks. It also shows the order's position in the
        queue, each two-phase commit attempt with the participants' votes, the decision, and which participants have
        applied it. `pending` lists the remaining steps, `missing` the services that did not respond, and `unrecorded`
        the events that happened but that no service has a record of. A live shop responds with 404 `not_public`.
      parameters: *orderId
      responses:
        "200":
          description: The event history so far.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Trace"}
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v2/orders/{orderId}/clock:
    get:
      operationId: getOrderClock
      summary: The vector clocks of an order's events
      description: |
        A cluster counts as one host. With `format=shiviz` the response is a log for the default parser of
        [ShiViz](https://bestchai.bitbucket.io/shiviz), with two lines for each event: its text, and `host {clock}`.
        A live shop responds with 404 `not_public`.
      parameters:
        - $ref: "#/components/parameters/OrderId"
        - name: format
          in: query
          schema: {type: string, enum: [json, shiviz], default: json}
      responses:
        "200":
          description: The events in causal order.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/OrderClock"}
            text/plain:
              schema: {type: string}
        "400":
          description: "`request_invalid`: `format` is neither `json` nor `shiviz`."
          content: *error
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /books:
    get:
      operationId: listBooks
      summary: The catalogue, with prices and stock
      description: |
        Prices and stock come from a cache, and `staleMs` bounds their age. Without parameters, the response has the
        whole catalogue. Page through a large catalogue with `offset` and `limit`, or select books with `id` or `title`.
        The shop's own books come first, sorted by title, and the sample books follow.
      parameters:
        - name: offset
          in: query
          description: The zero-based position of the first book to return.
          schema: {type: integer, minimum: 0, maximum: 1000000, default: 0}
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, maximum: 200, default: 200}
        - name: title
          in: query
          description: |
            Returns only the books with exactly these titles. Several books may have the same title, and the titles
            share a limit of 200 books equally. It cannot be combined with other parameters.
          schema: {type: array, maxItems: 100, items: {type: string, minLength: 1, maxLength: 200}}
        - name: id
          in: query
          description: Returns only the books with these ids. It cannot be combined with other parameters.
          schema: {type: array, maxItems: 100, items: {$ref: "#/components/schemas/BookId"}}
        - name: originalTitle
          in: query
          description: |
            Returns the first book that the shop added under each of these titles, if that book is still for sale. A
            client that has saved a title gets that book's id, even after the title was corrected or reused. It cannot
            be combined with other parameters.
          schema: {type: array, maxItems: 100, items: {type: string, minLength: 1, maxLength: 200}}
      responses:
        "200":
          description: The books that are for sale, in the order of the catalogue.
          content:
            application/json:
              schema:
                type: object
                required: [books, currency, staleMs]
                properties:
                  books:
                    type: array
                    items: {$ref: "#/components/schemas/ShelfBook"}
                  currency: {$ref: "#/components/schemas/Currency"}
                  staleMs:
                    description: An upper bound on the age of prices and stock in milliseconds, or null if unknown.
                    type: [integer, "null"]
                    minimum: 0
                  total:
                    description: The number of books in the whole catalogue. Absent if the request has no parameters.
                    type: integer
                    minimum: 0
        "400": {$ref: "#/components/responses/QueryInvalid"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "431": {$ref: "#/components/responses/QueryTooLong"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /books/search:
    get:
      operationId: searchBooks
      summary: Search for books
      description: |
        Lists the books that have the query's words, allowing for typos, and then books that are similar in meaning.
        `ranking` is `full-text` if only words were compared: they filled the list, or search by meaning is unavailable.
        Books that are unrelated to the query are left out. While the suggestions service is unavailable, a query that
        matches no title, author or subject gets 503.
      parameters:
        - name: q
          in: query
          required: true
          description: A title, an author, or what the book should be about, in plain words.
          schema: {type: string, minLength: 1, maxLength: 200}
          example: stranded on the red planet
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, maximum: 50, default: 20}
      responses:
        "200":
          description: The books, best first. There may be none.
          content:
            application/json:
              schema:
                type: object
                required: [books, ranking]
                properties:
                  books:
                    type: array
                    maxItems: 50
                    items: {$ref: "#/components/schemas/Book"}
                  ranking:
                    description: "`semantic`: by meaning; `full-text`: by words."
                    enum: [semantic, full-text]
        "400": {$ref: "#/components/responses/QueryInvalid"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /books/recommendations:
    get:
      operationId: recommendBooks
      summary: Recommendations for a basket
      description: |
        Recommends books in stock that are not in the basket: its series first, then its authors' books, then similar
        ones. If these are too few, other books without a `reason` fill the list. Show those under a heading such as
        "Also in the shop". Give from 1 to 100 values of `id` and `title` in total.
      parameters:
        - name: id
          in: query
          description: The id of a book in the basket. Repeat the parameter for each book. Unknown ids are ignored.
          schema: {type: array, items: {$ref: "#/components/schemas/BookId"}, minItems: 1, maxItems: 100}
        - name: title
          in: query
          description: A title in the basket. Repeat the parameter for each title. Unknown titles are ignored.
          schema: {type: array, items: {type: string, minLength: 1, maxLength: 200}, minItems: 1, maxItems: 100}
          example: [Dune, Foundation]
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, maximum: 20, default: 5}
      responses:
        "200":
          description: The books, best first.
          content:
            application/json:
              schema:
                type: object
                required: [books, source]
                properties:
                  books:
                    type: array
                    maxItems: 20
                    items:
                      allOf:
                        - $ref: "#/components/schemas/Book"
                        - type: object
                          properties:
                            reason:
                              description: Why the book is recommended. A book that only fills the list has none.
                              enum: [next_in_series, same_series, same_author, similar]
                  source:
                    description: "`vectors`: by meaning; `static`: by common subjects."
                    enum: [vectors, static]
        "400": {$ref: "#/components/responses/QueryInvalid"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "431": {$ref: "#/components/responses/QueryTooLong"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /books/{bookId}:
    get:
      operationId: getBook
      summary: One book, with its other editions and copies
      description: The price and stock come from the same cache as those of `/books`.
      parameters: &bookId
        - name: bookId
          in: path
          required: true
          schema: {type: string}
          example: dune
      responses:
        "200":
          description: The book is for sale, although it may be out of stock.
          content:
            application/json:
              schema:
                allOf:
                  - $ref: "#/components/schemas/ShelfBook"
                  - type: object
                    required: [editions]
                    properties:
                      editions:
                        description: |
                          Other books for sale with the same ISBN, or the same title and author. Books in stock come
                          first, sorted by price.
                        type: array
                        maxItems: 20
                        items: {$ref: "#/components/schemas/ShelfBook"}
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /covers/{digest}.webp:
    get:
      operationId: getCover
      summary: An uploaded cover
      description: A book's `cover` holds this path. The image at a path never changes, so it may be cached forever.
      parameters:
        - name: digest
          in: path
          required: true
          description: The SHA-256 of the image.
          schema: {type: string, pattern: "^[0-9a-f]{64}$"}
      responses:
        "200":
          description: The image, of at most 600 × 900 pixels.
          content:
            image/webp: &image
              schema: {type: string, format: binary}
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /covers/generated/{bookId}.svg:
    get:
      operationId: getGeneratedCoverSvg
      summary: A generated cover with title and author, for pages
      description: Pages show this image, which may be cached for an hour, for a book without an uploaded cover.
      parameters: *bookId
      responses:
        "200":
          description: The image.
          content:
            image/svg+xml: *image
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /covers/generated/{bookId}.png:
    get:
      operationId: getGeneratedCover
      summary: The same cover, for link previews
      description: Link previews show this image, which may be cached for an hour, for a book without an uploaded cover.
      parameters: *bookId
      responses:
        "200":
          description: The image, of 600 × 900 pixels.
          content:
            image/png: *image
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /api/database/stock/{book}:
    get:
      operationId: getStock
      summary: The stock of one book
      description: The read is linearizable. The stock includes copies that are reserved for pending orders.
      parameters:
        - name: book
          in: path
          required: true
          description: |
            The book's id or exact title, URL-encoded. The title under which a book was first added still means that
            book, unless exactly one book has that title now.
          schema: {type: string}
          example: Book A
      responses:
        "200":
          description: The current stock.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Stock"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409":
          description: "`book_ambiguous`: several books have this title. Use the id of one of `candidates`."
          content: *error
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /healthz:
    get:
      operationId: getHealth
      summary: Liveness check
      responses:
        "200":
          description: The process is alive.
          content:
            application/json:
              schema:
                type: object
                required: [status]
                properties:
                  status: {enum: [ok]}
        "500": {$ref: "#/components/responses/Internal"}
  /readyz:
    get:
      operationId: getReadiness
      summary: Whether the shop can accept and process orders
      description: |
        200 only when each cluster has a leader with a committed entry of its own term, etcd (if used) has space,
        PostgreSQL has the books, and verification, fraud detection, suggestions and payment are healthy.
        A service with replicas needs one healthy replica. A load balancer should use `/readyz/checkout` instead.
      responses:
        "200":
          description: Everything is ready.
          content: &readiness
            application/json:
              schema: {$ref: "#/components/schemas/Readiness"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/NotReady"}
  /readyz/checkout:
    get:
      operationId: getCheckoutReadiness
      summary: Whether this orchestrator can accept an order
      description: |
        The check for a load balancer. 200 only when the catalogue and the settings are cached, a majority of the queue
        follows a leader, and one replica each of transaction verification and fraud detection is healthy. It does not
        depend on suggestions, PostgreSQL, payment or the executors, nor on the database once the cache has loaded.
        The response waits up to about 3 s for an election in the queue.
      responses:
        "200":
          description: An order can be accepted.
          content: *readiness
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/NotReady"}
components:
  parameters:
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: |
        Identifies this order, with 1 to 255 printable ASCII characters. Send the same key when you retry. All clients
        share one key space, so choose a random key, such as a UUID. Keep it secret, because a key of 32 or more
        characters is enough to get the order's `orderPath`.
      schema: {$ref: "#/components/schemas/IdempotencyKey"}
      example: 8e03978e-40d5-43dd-bc93-6894a57f9324
    OrderId:
      name: orderId
      in: path
      required: true
      schema: {type: string}
      example: 4f1d2c3b4a5968778695a4b3c2d1e0f1
  headers:
    Location:
      description: "The URL of the order: `/v2/orders/{orderId}`."
      schema: {type: string}
    RetryAfter:
      description: The seconds to wait before a retry.
      schema: {type: integer, minimum: 1}
  requestBodies:
    Checkout:
      required: true
      description: |
        JSON in UTF-8 or UTF-16, at most 256 KiB, with or without a byte order mark. A body of the type `text/plain` is
        also read as JSON.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/CheckoutRequest"}
        text/plain:
          schema: {$ref: "#/components/schemas/CheckoutRequest"}
  responses:
    NotReady:
      description: |
        `not_ready`: a component is not ready, and `components` says which. `overloaded`: there are too many requests,
        and nothing was checked.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        application/json:
          schema:
            allOf:
              - {$ref: "#/components/schemas/Error"}
              - description: A `not_ready` response has both fields. An `overloaded` response has neither.
                type: object
                properties:
                  ready: {description: Always false., type: boolean}
                  components: {$ref: "#/components/schemas/ComponentStates"}
                dependentRequired: {ready: [components], components: [ready]}
    BadRequest:
      description: |
        `body_invalid`: the body is not a JSON object. `request_invalid`: a field has the wrong type or exceeds a limit,
        or the total exceeds the limit for a single payment. `idempotency_key_invalid`: the key is malformed.

        `request_invalid` also refuses what the shop does not offer. Its reason is then `country_not_served`,
        `country_unknown`, `collection_required`, `amount_not_accepted` (by Stripe), `zip_invalid` for a postal code
        in a territory with other charges than the named country's, or `field_invalid` for an unknown delivery option or
        payment method.
      content: *error
    QueryInvalid:
      description: "`query_invalid`: a parameter of the query string is missing, or has a value that is not allowed."
      content: *error
    QueryTooLong:
      description: The URL and the headers exceed 16 KiB. Split the list of books. This response has no body.
    NotFound:
      description: |
        `order_not_found`, `book_not_found`, `cover_not_found`, `not_public` for an event history in a live shop, or
        `not_found` if there is no such path.
      content: *error
    BodyTooSlow:
      description: "`body_too_slow`: the body did not arrive within 5 s."
      content: *error
    CheckoutConflict:
      description: |
        `total_raised`: the order's total, `totalCents`, is higher than `shownTotalCents`. `book_ambiguous`: an item's
        `name` matches several books; choose one of `candidates`, and send its `bookId`. `currency_changed`: the shop's
        currency is not `shownCurrency`. `orders_paused`: the shop has paused online orders, and `message` is its notice
        for customers; a retry of an earlier order still returns that order. Nothing was ordered.
      content: *error
    BodyTooLarge:
      description: "`body_too_large`: the body is larger than 256 KiB."
      content: *error
    UnsupportedMediaType:
      description: |
        `unsupported_media_type`: the body is neither `application/json` nor `text/plain`, is compressed, or names a
        charset other than UTF-8 and UTF-16.
      content: *error
    KeyReused:
      description: |
        `idempotency_key_reused`: this key was used with another body, or its order was withdrawn by
        `POST /v2/checkout/outcome`. This request ordered nothing.
      content: *error
    TooManyRequests:
      description: |
        `too_many_requests`: the client's address has 128 requests in progress. `too_many_unpaid`: a checkout would
        exceed the limit on unpaid copies for the contact at the client's address, for that address or for the shop;
        it has no `Retry-After`, and its message says what to do. Nothing was ordered.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content: *error
    Internal:
      description: |
        `internal`: an unexpected server error. A checkout whose order may exist gets `order_unconfirmed` instead.
      content: *error
    Unavailable:
      description: |
        `unavailable`, `queue_full` or `overloaded`: this request ordered nothing. Except after `queue_full`, an
        earlier request with the same key may have placed an order. `order_unconfirmed`: it is unknown
        whether the order was accepted; poll `Location`. A 404 there is not final, because the order may still be in
        flight: `POST /v2/checkout/outcome` gives a final result. In all these cases you may retry with the same
        `Idempotency-Key`. A different key would create a second order.
      headers:
        Location: {$ref: "#/components/headers/Location"}
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content: *error
  schemas:
    CheckoutRequest:
      type: object
      description: |
        Unknown fields are ignored, and null is the same as an absent field. Items for the same book are merged. Text
        is normalized, so it may contain digits of any script, Unicode dashes and spaces, invisible characters and a
        trailing line break. If something is missing (a name, an address, a card, an item), the order is rejected with a
        reason.
      properties:
        user:
          type: object
          properties:
            name: {$ref: "#/components/schemas/Line"}
            contact:
              description: An email address or a telephone number, which may have an extension.
              $ref: "#/components/schemas/Line"
        creditCard:
          type: object
          properties:
            number:
              description: |
                Spaces, dashes and full stops are allowed. The bank is simulated and declines one card payment in
                twenty. It never declines the test cards 4111111111111111, 4242424242424242, 5555555555554444,
                378282246310005 and 6200000000000005, and always 4000000000000002, unless `PAYMENT_CARD_SUCCESS_RATE`
                is set. Fraud detection does not count these six among a customer's many cards.
              type: string
              maxLength: 64
            expirationDate:
              description: MM/YY, MM/YYYY or YYYY-MM, with any separator or none.
              type: string
              maxLength: 64
            cvv: {type: string, maxLength: 64}
        paymentMethod: {$ref: "#/components/schemas/PaymentMethod"}
        bankAccount:
          type: object
          properties:
            iban: {type: string, maxLength: 64}
        items: {$ref: "#/components/schemas/Items"}
        billingAddress:
          description: If it is absent or empty, `shippingAddress` is used. Collection needs no address.
          $ref: "#/components/schemas/Address"
        shippingAddress:
          description: Where the parcel goes. If every field except `name` is empty, it goes to `billingAddress`.
          $ref: "#/components/schemas/ShippingAddress"
        shippingMethod:
          description: |
            The name of a `delivery` option of `GET /shop`. Case, accents and punctuation are ignored, and `Overnight`
            means Next-Day. An empty text means the first option that lists the country, or else the first worldwide
            one. It means collection only with `onCollection`, or if the shop delivers nowhere. In a shop without
            settings, Standard is free, Express costs 499 cents, and Next-Day 999.
          $ref: "#/components/schemas/Line"
          examples: [Standard, Express, Next-Day]
        giftWrapping: {type: boolean}
        giftMessage: {$ref: "#/components/schemas/Text"}
        termsAndConditionsAccepted: {type: boolean}
        termsAccepted:
          description: An alias of `termsAndConditionsAccepted`, used only if that field is absent.
          type: boolean
        shownTotalCents:
          description: The total that the customer saw. If the order costs more, the response is 409 `total_raised`.
          type: integer
          minimum: 0
        shownCurrency:
          description: The currency that the customer saw. If it is not the shop's, the response is 409 `currency_changed`.
          $ref: "#/components/schemas/Currency"
        userComment: {$ref: "#/components/schemas/Text"}
        discountCode:
          description: The code is stored, but no discount is applied.
          $ref: "#/components/schemas/Line"
        notificationPreferences:
          type: array
          maxItems: 20
          items: {$ref: "#/components/schemas/Line"}
        device:
          type: object
          properties:
            type: {$ref: "#/components/schemas/Line"}
            model: {$ref: "#/components/schemas/Line"}
            os: {$ref: "#/components/schemas/Line"}
        browser:
          type: object
          properties:
            name: {$ref: "#/components/schemas/Line"}
            version: {$ref: "#/components/schemas/Line"}
        appVersion: {$ref: "#/components/schemas/Line"}
        screenResolution: {$ref: "#/components/schemas/Line"}
        referrer: {$ref: "#/components/schemas/Line"}
        deviceLanguage: {$ref: "#/components/schemas/Line"}
        simulatedCustomer:
          description: Set it in a load test. The order then sends no prompt to Google's model. A live shop ignores it.
          type: boolean
      example:
        user: {name: Ada Lovelace, contact: ada@example.com}
        creditCard: {number: "4111111111111111", expirationDate: 12/99, cvv: "123"}
        items:
          - {name: Book A, quantity: 1}
          - {name: Book B, quantity: 2}
        billingAddress: {street: 12 St James's Square, city: London, state: London, zip: SW1Y 4JH, country: United Kingdom}
        shippingMethod: Standard
        giftWrapping: false
        termsAndConditionsAccepted: true
    PaymentMethod:
      description: |
        One of the `paymentMethods` of `GET /shop`. `card` and `bankTransfer` are simulated, and a live shop refuses
        them. The other methods ignore `creditCard` and `bankAccount`. `onCollection` needs a collection option.
      enum: [card, bankTransfer, stripe, prepayment, onCollection]
      default: card
    Items:
      type: array
      maxItems: 100
      items: {$ref: "#/components/schemas/Item"}
    Item:
      description: An item needs `bookId` or `name`.
      type: object
      required: [quantity]
      # With `anyOf`, openapi-python-client would generate no class for an item.
      if: {not: {required: [bookId]}}
      then: {required: [name]}
      properties:
        bookId:
          description: The book's id. If it is given, `name` is ignored.
          $ref: "#/components/schemas/BookId"
        name:
          description: |
            The title. If no book has exactly this title, the title under which a book was first added is
            accepted, and then a different spelling. A name that matches a removed book never means another book.
          type: string
          minLength: 1
          maxLength: 200
        quantity: {type: integer, minimum: 1, maximum: 10000}
    Address:
      type: object
      properties:
        street: {$ref: "#/components/schemas/Line"}
        street2:
          description: An optional second line, such as a flat, a building or a company.
          $ref: "#/components/schemas/Line"
        city: {$ref: "#/components/schemas/Line"}
        state: {$ref: "#/components/schemas/Line"}
        zip: {$ref: "#/components/schemas/Line"}
        country:
          description: A name in any common language, or an ISO 3166 code.
          $ref: "#/components/schemas/Line"
    ShippingAddress:
      type: object
      allOf:
        - $ref: "#/components/schemas/Address"
        - type: object
          properties:
            name:
              description: The recipient. The default is the customer.
              $ref: "#/components/schemas/Line"
    Currency:
      description: An ISO 4217 code.
      type: string
      pattern: "^[A-Z]{3}$"
    CurrencyDecimals: {description: "2 if 1250 cents are 12.50, and 0 if they are 1250.", type: integer}
    Cents: {type: integer, minimum: 0}
    Percent:
      description: A decimal number, such as `5.5`.
      type: string
    Shop:
      type: object
      required:
        [name, email, phone, address, url, currency, currencyDecimals, locale, timeZone, live, sendsEmail, texts, tax,
         delivery, paymentMethods, paymentDays]
      properties:
        name: {type: string}
        email: {type: string}
        phone: {type: string}
        address: {description: "The postal address, in lines.", type: string}
        url: {description: "The storefront's address, or empty.", type: string}
        currency: {$ref: "#/components/schemas/Currency"}
        currencyDecimals: {$ref: "#/components/schemas/CurrencyDecimals"}
        locale: {description: "The language tag for messages, amounts and dates.", type: string}
        timeZone: {description: "An IANA name, or empty.", type: string}
        live: {description: Whether the payment methods are real ones., type: boolean}
        sendsEmail: {type: boolean}
        texts:
          description: Plain text, in which an empty line starts a new paragraph.
          type: object
          required: [terms, returns, privacy]
          additionalProperties: {type: string}
        tax:
          description: The rates that prices include.
          type: object
          required: [percent, byCountry]
          properties:
            percent: {$ref: "#/components/schemas/Percent"}
            byCountry:
              description: |
                Rates for parcels, by ISO 3166 code. The key `*` covers every other country except `homeCountry`.
                All other orders have the rate `percent`.
              type: object
              additionalProperties: {$ref: "#/components/schemas/Percent"}
        delivery:
          description: Options for different countries may share a name. Use `POST /quote` for totals.
          type: array
          items:
            type: object
            required: [name, countries, priceCents, eachFurtherBookCents, freeFromCents, collect, time]
            properties:
              name: {type: string}
              time:
                description: The delivery time in the owner's words. It may be empty.
                type: string
              countries:
                description: |
                  ISO 3166 codes. An option for "all other countries" lists them all. If empty, the option is worldwide:
                  it serves the countries that no other of its name lists.
                type: array
                items: {type: string}
              priceCents: {$ref: "#/components/schemas/Cents"}
              eachFurtherBookCents: {$ref: "#/components/schemas/Cents"}
              freeFromCents: {description: Delivery is free if the books cost this much., type: [integer, "null"]}
              flatFromCents:
                description: |
                  If the books cost this much, delivery costs `flatPriceCents`, unless it is free. Both are absent if the
                  option has no flat price.
                $ref: "#/components/schemas/Cents"
              flatPriceCents: {$ref: "#/components/schemas/Cents"}
              collect: {description: Whether the customer collects the books in the shop., type: boolean}
        paymentMethods:
          description: A live shop may have none. It then has a `pauseNotice`.
          type: array
          items: {$ref: "#/components/schemas/PaymentMethod"}
        unavailablePaymentMethods:
          description: Those of `paymentMethods` with which an order would now get a 503. Absent if there are none.
          type: array
          items: {type: string, enum: [stripe]}
        paymentDays:
          description: The days that a customer has to pay, for each of these methods that the shop offers.
          type: object
          properties:
            prepayment: {type: integer}
            onCollection: {type: integer}
        homeCountry:
          description: |
            The code of the shop's home country for tax, or else of the country in its address, or else of the first
            one that it delivers to.
          type: string
        pauseNotice:
          description: |
            Present only while online orders are paused, when a checkout gets 409 `orders_paused`. It is plain text
            for customers, in lines, and includes the owner's message.
          type: string
    QuoteRequest:
      type: object
      properties:
        items: {$ref: "#/components/schemas/Items"}
        country:
          description: A name or an ISO 3166 code. If it is empty, the options that list countries are left out.
          $ref: "#/components/schemas/Line"
        shippingMethod:
          description: If it is given, only the option with this name is quoted.
          $ref: "#/components/schemas/Line"
      example:
        items: [{name: Book A, quantity: 2}]
        country: Germany
    Quote:
      type: object
      required: [currency, itemsCents, options]
      properties:
        currency: {$ref: "#/components/schemas/Currency"}
        itemsCents: {$ref: "#/components/schemas/Cents"}
        options:
          description: The options that serve the country, and collection. There may be none.
          type: array
          items:
            type: object
            required: [name, collect, time, freeFromCents, shippingCents, totalCents, taxCents, taxPercent]
            properties:
              name: {type: string}
              collect: {type: boolean}
              time: {description: The delivery time in the owner's words. It may be empty., type: string}
              freeFromCents: {description: Delivery is free if the books cost this much., type: [integer, "null"]}
              shippingCents: {$ref: "#/components/schemas/Cents"}
              adjustments: {$ref: "#/components/schemas/Adjustments"}
              totalCents: {$ref: "#/components/schemas/Cents"}
              taxCents: {description: The tax that the total includes., $ref: "#/components/schemas/Cents"}
              taxPercent: {$ref: "#/components/schemas/Percent"}
    Adjustments:
      description: The parts of the total other than the books and shipping. Absent if there are none.
      type: array
      items:
        type: object
        required: [kind, label, cents]
        properties:
          kind: {type: string}
          label: {description: The text to show., type: string}
          cents: {description: Negative if it lowers the total., type: integer}
    Line:
      description: Text of one line, without control characters.
      type: string
      maxLength: 500
    Text:
      description: Text that may have several lines.
      type: string
      maxLength: 500
    OrderId:
      type: string
      pattern: "^[0-9a-f]{32}$"
    IdempotencyKey: {type: string, minLength: 1, maxLength: 255, pattern: "^[!-~]+$"}
    OrderPath:
      description: |
        The storefront's path of the order's page, which shows the address and can cancel the order. Keep it secret.
        Only `POST /checkout`, `POST /v2/checkout` and `POST /v2/checkout/outcome` return it, for an accepted order.
      type: string
      pattern: "^/order/[0-9a-f]{32}/[0-9a-f]{32}$"
    BookId:
      description: Identifies a book for as long as the shop exists, even if its title changes.
      type: string
      maxLength: 64
      pattern: "^[a-z0-9]+(-[a-z0-9]+)*$"
    Book:
      type: object
      required: [bookId, title, author]
      properties:
        bookId: {type: string}
        title: {type: string}
        author: {type: string}
    ShelfBook:
      type: object
      required:
        [bookId, title, author, year, subjects, description, isbn, format, condition, publisher, language, cover,
         priceCents, stock, version]
      properties:
        bookId: {type: string}
        title: {type: string}
        author: {type: string}
        year: {description: 0 if it is not known., type: integer}
        subjects: {type: array, items: {type: string}}
        description: {type: string}
        isbn: {description: "13 digits, or empty.", type: string}
        format: {description: "Free text, such as `Paperback`. It may be empty.", type: string}
        condition: {description: "Free text, such as `Used - Good`. It may be empty.", type: string}
        publisher: {type: string}
        language: {type: string}
        cover: {description: "The path of the cover image, or empty if the book has none.", type: string}
        priceCents: {type: integer, minimum: 0}
        stock: {type: integer, minimum: 0}
        version:
          description: The version of the stock. It grows by one with each change.
          type: integer
          minimum: 1
    Stock:
      type: object
      required: [book, stock, version, reserved]
      properties:
        book: {type: string}
        stock: {type: integer, minimum: 0}
        version: {type: integer, minimum: 1}
        reserved:
          description: The copies in stock that are reserved for pending orders.
          type: integer
          minimum: 0
    Reason:
      description: Why an order was rejected.
      type: object
      required: [code, message, field]
      properties:
        code: {type: string, description: "For programs, for example `card_number_invalid`."}
        message: {type: string, description: For the customer.}
        field: {type: string, description: "A JSON pointer (RFC 6901) to the field that caused it, or empty."}
    AcceptedOrder:
      type: object
      required: [orderId, status]
      properties:
        orderId: {$ref: "#/components/schemas/OrderId"}
        orderNumber: {type: string, description: A short number for people.}
        status: {enum: [PENDING]}
        orderPath: {$ref: "#/components/schemas/OrderPath"}
    Order:
      type: object
      required: [orderId, status, suggestedBooks, reasons]
      properties:
        orderId: {$ref: "#/components/schemas/OrderId"}
        status: {enum: [PENDING, Order Approved, Order Rejected]}
        orderPath: {$ref: "#/components/schemas/OrderPath"}
        suggestedBooks:
          description: |
            Empty unless the order is approved. In a live shop, they depend only on the basket. A demonstration also
            considers the contact's earlier simulated orders. Related books come first, and others fill the list, so
            do not call them all similar. `GET /books/recommendations` gives the reasons.
          type: array
          items: {$ref: "#/components/schemas/Book"}
        reasons:
          description: Empty unless the order is rejected.
          type: array
          items: {$ref: "#/components/schemas/Reason"}
        confirmationCode:
          description: The payment's confirmation code. Present only once the order is approved and paid.
          type: string
        ordersAhead:
          description: The number of queued orders ahead of this one. Present only for a pending order.
          type: integer
          minimum: 0
        riskScore:
          description: The fraud risk, from 0 to 100. Absent in a live shop.
          type: integer
          minimum: 0
          maximum: 100
        amountCents:
          description: |
            The prices of all copies plus adjustments and shipping, as they were when the order was accepted. Absent
            for an order that was never accepted.
          type: integer
          minimum: 0
        orderNumber:
          description: A short number for people, such as `001-041`. Present if `amountCents` is, like the next four.
          type: string
        currency: {$ref: "#/components/schemas/Currency"}
        currencyDecimals: {$ref: "#/components/schemas/CurrencyDecimals"}
        shippingCents: {$ref: "#/components/schemas/Cents"}
        taxCents: {description: The tax that `amountCents` includes., $ref: "#/components/schemas/Cents"}
        adjustments: {$ref: "#/components/schemas/Adjustments"}
        bill: {$ref: "#/components/schemas/Bill"}
        clock:
          description: The final vector clock of verification. Absent in a live shop, and if the order was never accepted.
          type: object
          additionalProperties: {type: integer, minimum: 0}
        refund: {$ref: "#/components/schemas/Refund"}
        summary: {$ref: "#/components/schemas/Summary"}
        withdrawn:
          description: Present, and true, while the shop has not dealt with the customer's withdrawal.
          type: boolean
        sentAt:
          description: When the shop marked the order as shipped. Absent until then, and if the customer collected it.
          type: string
          format: date-time
        readyAt:
          description: When the shop packed the order for collection. Present only while the customer can collect the books.
          type: string
          format: date-time
        collectedAt:
          description: When the customer collected the order in the shop. Absent until then.
          type: string
          format: date-time
    Summary:
      description: |
        Where an approved order stands, as plain text in the shop's language. The order's own page shows the same text.
        Any request for an order gets it with the header `Prefer: summary`, once the shop's settings are known.
      type: object
      required: [heading, paragraphs, details]
      properties:
        heading: {type: string}
        paragraphs: {type: array, items: {type: string}}
        details:
          description: Pairs of a name and a value, such as the IBAN. A value can have several lines.
          type: array
          items: {type: array, items: {type: string}, minItems: 2, maxItems: 2}
    Bill:
      description: The bill of an approved order with a real payment method. It also holds that order's refunds.
      type: object
      required: [state, method, amountCents, dueAt, paidCents, refundedCents, reference]
      properties:
        state:
          description: |
            `closing` ends as `lapsed`, unless the payment came first. A bill is `paid` again after a partial refund.
            `refundOwed` means that the shop must return money by hand.
          enum: [due, paid, closing, lapsed, refunding, refunded, refundOwed]
        method: {enum: [stripe, prepayment, onCollection]}
        amountCents: {$ref: "#/components/schemas/Cents"}
        dueAt: {type: string, format: date-time}
        paidCents:
          description: The money that has arrived. A wrong amount leaves the bill due.
          $ref: "#/components/schemas/Cents"
        missingCents:
          description: What is still to pay. Present only while the bill is due and too little has arrived.
          $ref: "#/components/schemas/Cents"
        refundedCents: {$ref: "#/components/schemas/Cents"}
        owedCents:
          description: What the shop has yet to refund. Absent if it is nothing.
          $ref: "#/components/schemas/Cents"
        disputed:
          description: |
            Present, and true, while the customer's bank disputes the payment or has taken it back. Promise no refund then.
          type: boolean
        url:
          description: |
            Stripe's payment page, present only while the bill can be paid there. Afterwards Stripe sends the customer
            to `/?order={orderId}` on the storefront, whether or not they have paid.
          type: string
        cause:
          description: Why the bill was closed. `notOpened` means that the shop could not get a payment page.
          enum: [expired, cancelled, withdrawn, notOpened]
        reference: {description: "The reference for a bank transfer, which is the order number.", type: string}
        accountHolder:
          description: Present only for a due prepayment, like the next three, which may be empty.
          type: string
        iban: {type: string}
        bic: {type: string}
        account: {description: The account details in a country without IBANs., type: string}
    Refund:
      description: >-
        The shop is refunding, or has refunded, this approved order. A requested refund always completes. The customer
        gets the full amount back, and the copies are restocked unless they were lost. The order stays approved.
      type: object
      required: [status, requestedAt]
      properties:
        status: {enum: [REQUESTED, REFUNDED]}
        reason: {description: Absent in a live shop., type: string}
        requestedAt: {type: string, format: date-time}
        refundCode:
          description: The refund's confirmation code. Absent until the refund has completed.
          type: string
    EndedOrder:
      allOf:
        - {$ref: "#/components/schemas/Order"}
        - type: object
          properties:
            status: {enum: [Order Approved, Order Rejected]}
    Error:
      type: object
      required: [error]
      properties:
        error:
          type: object
          required: [code, message]
          properties:
            code: {type: string}
            message: {type: string}
            reasons: *reasons
        totalCents: {type: integer, description: "The price of the order. Only `total_raised` has it."}
        candidates:
          description: The matching books that are still sold. Only `book_ambiguous` has them.
          type: array
          minItems: 1
          maxItems: 10
          items:
            allOf:
              - $ref: "#/components/schemas/Book"
              - type: object
                required: [isbn, format, condition]
                properties:
                  isbn: {type: string}
                  format: {type: string}
                  condition: {type: string}
        orderId:
          description: |
            The order that the error is about, if any. With `order_unconfirmed`, there may be no order with this id.
          $ref: "#/components/schemas/OrderId"
    Attempt:
      type: object
      required: [epoch, number]
      properties:
        epoch: {type: integer, description: The epoch of the executors' leader.}
        number: {type: integer}
    Event:
      type: object
      required: [host, event, clock]
      properties:
        host: {type: string, description: A service or a whole cluster.}
        event: {type: string}
        clock:
          description: The event's vector clock, renumbered to count only the events listed here.
          type: object
          additionalProperties: {type: integer, minimum: 1}
        storedClock:
          description: The event's vector clock as its host stored it. It also counts events that are not listed here.
          type: object
          additionalProperties: {type: integer, minimum: 1}
        attempt: {$ref: "#/components/schemas/Attempt"}
        epoch: {type: integer, description: The epoch of the leader that reported the event.}
    Events:
      type: object
      required: [orderId, events, missing]
      properties:
        orderId: {$ref: "#/components/schemas/OrderId"}
        orderNumber: {type: string, description: A short number for people.}
        events:
          type: array
          items: {$ref: "#/components/schemas/Event"}
        missing:
          description: The services that did not respond. Events that only they recorded are missing.
          type: array
          items: {$ref: "#/components/schemas/MissingPart"}
    MissingPart:
      type: object
      required: [part, why]
      properties:
        part: {type: string, description: "`order_executor`, `database`, `payment`, or an added participant."}
        why: {type: string}
    OrderClock:
      allOf: [{$ref: "#/components/schemas/Events"}]
    Trace:
      allOf:
        - $ref: "#/components/schemas/Events"
        - type: object
          required: [status, reasons, queue, attempts, decision, deliveries, pending, unrecorded]
          properties:
            status: {enum: [PENDING, Order Approved, Order Rejected]}
            reasons: *reasons
            confirmationCode: {type: string}
            refund: {$ref: "#/components/schemas/Refund"}
            queue:
              type: object
              required: [position, claim, ended]
              properties:
                position: {type: integer, description: The order's index in the queue's log.}
                claim:
                  description: The executor that has claimed the order, or null if the queue has no record of one.
                  type: [object, "null"]
                  required: [executor, epoch]
                  properties:
                    executor: {type: string}
                    epoch: {type: integer}
                ended: {type: boolean}
            attempts:
              type: array
              items:
                allOf:
                  - $ref: "#/components/schemas/Attempt"
                  - type: object
                    required: [state, votes]
                    properties:
                      state:
                        description: It is `unknown` if no service that responded has reported how the attempt stands.
                        enum: [under way, given up, committed, aborted, unknown]
                      votes:
                        description: The vote of each participant.
                        type: object
                        additionalProperties: {enum: [commit, abort, busy]}
            decision:
              type: [object, "null"]
              required: [commit, attempt]
              properties:
                commit: {type: boolean}
                attempt: {$ref: "#/components/schemas/Attempt"}
            deliveries:
              description: The decision that each participant has applied.
              type: object
              additionalProperties: {enum: [committed, aborted]}
            pending:
              type: array
              items: {type: string}
            unrecorded:
              type: array
              items: {type: string}
    Readiness:
      type: object
      required: [ready, components]
      properties:
        ready: {type: boolean}
        components: {$ref: "#/components/schemas/ComponentStates"}
    ComponentStates:
      type: object
      additionalProperties:
        type: object
        required: [ready, detail]
        properties:
          ready: {type: boolean}
          detail: {type: string}
