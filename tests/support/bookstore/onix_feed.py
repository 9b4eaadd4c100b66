"""A supplier's ONIX file, in which every book costs €9."""


def onix_feed(**products: tuple[int, int]) -> str:
    """Takes the supplier's copies and ONIX availability code of each title. 21 means in stock, and 40 unavailable."""
    records = (
        f"<Product><DescriptiveDetail><TitleDetail><TitleElement><TitleText>{title}</TitleText></TitleElement>"
        f"</TitleDetail></DescriptiveDetail><ProductSupply><SupplyDetail><Stock><OnHand>{copies}</OnHand></Stock>"
        f"<ProductAvailability>{code}</ProductAvailability><Price><PriceType>02</PriceType><PriceAmount>9</PriceAmount>"
        "<CurrencyCode>EUR</CurrencyCode></Price></SupplyDetail></ProductSupply></Product>"
        for title, (copies, code) in products.items()
    )
    return f'<ONIXMessage release="3.0">{"".join(records)}</ONIXMessage>'
