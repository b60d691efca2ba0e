"""Finds elements of the playground's page in a browser."""

from __future__ import annotations


def card(tab, node):
    return tab.locator(".nodes .node").filter(has=tab.get_by_role("heading", name=node, exact=True))


def button(tab, name):
    return tab.get_by_role("button", name=name, exact=True)


def open_layer(tab, server, name):
    tab.goto(server.url)
    button(tab, name).click()
