"""The application of the drills. It reports to the test through files in the directory $SHOP_DIR."""
import os
import socket
import time

DIR = os.environ["SHOP_DIR"]
HOST = socket.gethostname()


def order(number):
    """Records each execution, so that the test finds an order that was executed twice."""
    with open(os.path.join(DIR, "orders"), "a") as orders:
        orders.write(number + "\n")
    return "200 OK"


def slow(host):
    """Stays silent until the test removes the file "slow". Any host but the given host responds with 409."""
    if host != HOST:
        return "409 Conflict"
    path = os.path.join(DIR, "slow")
    open(path, "w").close()
    deadline = time.monotonic() + 20  # the proxy's --timeout-response is 30 s
    while os.path.exists(path) and time.monotonic() < deadline:
        time.sleep(0.05)
    return "200 OK"


def application(environ, start_response):
    body = environ["wsgi.input"].read().decode()
    handler = {"/shop/order": order, "/shop/slow": slow}.get(environ["PATH_INFO"])
    start_response(handler(body) if handler else "200 OK", [("Content-Length", str(len(HOST)))])
    return [HOST.encode()]
