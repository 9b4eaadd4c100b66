"""The least settings with which a shop goes live."""

SETTINGS = """
name = "Quay Books"
email = "orders@quay-books.example"
address = "2 Quay Street\\nWhitby YO21 1AA\\nUnited Kingdom"
url = "https://quay-books.example"
currency = "GBP"

[tax]
percent = "0"

[texts]
terms = "We ship after your payment."

[[delivery]]
name = "Standard"
countries = ["GB"]
price = "0"

[payment.prepayment]
account_holder = "Quay Books"
iban = "GB82WEST12345698765432"
"""
