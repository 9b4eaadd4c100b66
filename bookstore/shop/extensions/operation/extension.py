"""Lets the commands read a queue's log that has the shop's entries."""

from bookstore.operation.extension import Extension
from bookstore.shop.extensions.order_queue import log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine


class ShopExtension(Extension):
    queue_machine = ShopMachine
    queue_command = log_format.COMMAND
