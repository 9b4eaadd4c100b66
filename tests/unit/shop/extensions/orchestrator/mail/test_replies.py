"""Refusals as mail servers word them in their documentation and in bug reports. Some are shortened."""

import pytest

from bookstore.shop.extensions.orchestrator.mail.replies import Blame, blame

REPLIES = {
    Blame.RECIPIENT: [
        ("Postfix", "550 5.1.1 <a@b.example>: Recipient address rejected: User unknown in relay recipient table"),
        ("Postfix", "550 5.1.1 <sender@relay.example>: Recipient address rejected: User unknown"),
        ("Postfix", "501 5.1.3 Bad recipient address syntax"),
        ("Exim", "550 Unrouteable address"),
        ("cPanel", "550 No Such User Here"),
        ("Microsoft 365", "550 5.1.10 RESOLVER.ADR.RecipientNotFound; Recipient not found by SMTP address lookup"),
        ("Microsoft 365", "501 5.1.5 Recipient address reserved by RFC 2606"),
        ("Gmail", "550 5.1.1 The email account that you tried to reach does not exist."),
        ("Gmail", "550 5.2.1 The email account that you tried to reach is disabled."),
        ("IONOS", "550 Requested action not taken: mailbox unavailable\ninvalid DNS MX or A/AAAA resource record"),
    ],
    Blame.RECIPIENT_FOR_NOW: [
        ("Postfix", "450 4.1.2 <a@b.example>: Recipient address rejected: Domain not found"),
        ("Postgrey", "450 4.2.0 <a@b.example>: Recipient address rejected: Greylisted"),
        ("Gmail", "452 4.2.2 The email account that you tried to reach is over quota."),
        ("Gmail", "550 5.2.1 The user you are trying to contact is receiving mail at a rate that prevents additional"),
    ],
    Blame.SHOP: [
        ("Postfix", "554 5.7.1 <a@b.example>: Recipient address rejected: Relay access denied"),
        ("Postfix", "553 5.7.1 <shop@moor.example>: Sender address rejected: not owned by user shop@moor.example"),
        ("Postfix", "450 4.1.8 <shop@moor.example>: Sender address rejected: Domain not found"),
        ("Exim", "550 relay not permitted"),
        ("cPanel", "550 Verification failed for <shop@moor.example>\nNo Such User Here\nSender verify failed"),
        ("cPanel", '550 Outgoing mail from "shop@moor.example" has been suspended.'),
        ("cPanel", "550 Domain moor.example has exceeded the max defers and failures per hour (5/5 (100%)) allowed."),
        ("Exchange", "550 5.7.1 Unable to relay"),
        ("Microsoft 365", "550 5.1.8 Access denied, bad outbound sender"),
        ("Microsoft 365", "530 5.7.57 SMTP; Client was not authenticated to send anonymous mail during MAIL FROM"),
        ("Gmail", "550 5.4.5 Daily sending quota exceeded."),
        ("Gmail", "450 4.2.1 Peak SMTP relay limit exceeded for customer."),
        ("SES", "554 Message rejected: Email address is not verified."),
        ("SES", "454 Throttling failure: Maximum sending rate exceeded"),
        ("Mailgun", "421 Domain moor.example is not allowed to send: Sandbox subdomains are for test purposes only."),
    ],
    Blame.UNKNOWN: [
        ("invented", "550 5.7.1 Your mailbox has been disabled"),
        ("invented", "550 Invalid user or password"),
        ("Postfix", "554 5.7.1 <shop.example>: Helo command rejected: Domain not found"),
        ("GMX", "550 Requested action not taken: mailbox unavailable\nFailure sending mail. Try again later"),
        ("IONOS", "554 Transaction failed\nReject due to policy restrictions."),
        ("Coremail", "550 User suspended"),
        ("Microsoft 365", "550 5.4.1 Recipient address rejected: Access denied."),
        ("SES", "451 Temporary service failure"),
        ("any", "550 #5.1.0 Address rejected."),
        ("any", "550 5.1.1 Try again later"),
        ("any", "550 "),
    ],
}


@pytest.mark.parametrize("expected", Blame)
def test_a_reply_blames_the_recipient_only_if_it_clearly_says_so(expected: Blame) -> None:
    assert [it for it in REPLIES[expected] if blame(int(it[1][:3]), it[1][4:]) is not expected] == []
