"""A Django application that counts visits in Redis: / uses a fixed address, and /master uses Sentinel."""
import os
from urllib.parse import urlsplit

import redis
from django.conf import settings
from redis.sentinel import Sentinel

settings.configure(SECRET_KEY="test", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"])

from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path

store = urlsplit(os.environ["REDIS_URL"])
direct = redis.StrictRedis(store.hostname, store.port)
master = Sentinel([a.split(":") for a in os.environ["REDIS_SENTINELS"].split(",")]).master_for("master")


def counting_view(client):
    def view(request):
        client.incr("count", 1)
        return HttpResponse(client.get("count").decode())

    return view


urlpatterns = [path("", counting_view(direct)), path("master", counting_view(master))]
application = get_wsgi_application()
