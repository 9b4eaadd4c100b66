"""The back office: the web pages on which the owner runs the shop. They call `bookstore.shop`, as the commands do."""
