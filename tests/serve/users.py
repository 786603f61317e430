"""Sets up users and roles."""

from rpc import Client, Fields

CHEAP = "--bcrypt-cost=4"
READ, WRITE, READ_WRITE = range(3)


def add_user(admin: Client, name: str, *permissions: Fields) -> None:
    """The user has a role with the same name, and its name in capitals as the password."""
    admin.call("UserAdd", name=name, password=name.upper())
    admin.call("RoleAdd", name=name)
    admin.call("UserGrantRole", user=name, role=name)
    for permission in permissions:
        admin.call("RoleGrantPermission", name=name, perm=permission)


def prefix(start: bytes, kind: int = READ_WRITE) -> Fields:
    return {"permType": kind, "key": start, "range_end": start[:-1] + bytes([start[-1] + 1])}


def log_in(client: Client, name: str) -> Client:
    return client.using(client.call("Authenticate", name=name, password=name.upper()).token)


def enable(client: Client) -> Client:
    """Turns authentication on, and returns root's client."""
    add_user(client, "root")
    client.call("AuthEnable")
    return log_in(client, "root")
