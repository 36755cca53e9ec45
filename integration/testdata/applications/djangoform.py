"""A Django application with a form that uses a session, CSRF protection and a file upload."""
import hashlib

from django.conf import settings

settings.configure(
    SECRET_KEY="test",
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["127.0.0.1"],
    USE_X_FORWARDED_HOST=True,
    SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https"),
    SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.common.CommonMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
    ],
)

from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, HttpResponseRedirect
from django.middleware.csrf import get_token
from django.urls import path


def form(request):
    if request.method == "GET":
        return HttpResponse(get_token(request))
    digest = hashlib.sha256()
    for part in request.FILES["file"].chunks():
        digest.update(part)
    request.session["seen"] = request.POST["name"] + " " + digest.hexdigest()
    return HttpResponseRedirect(request.build_absolute_uri("/seen"))


urlpatterns = [path("", form), path("seen", lambda request: HttpResponse(request.session["seen"]))]
application = get_wsgi_application()
