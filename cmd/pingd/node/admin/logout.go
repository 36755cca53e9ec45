package admin

import (
	"io"
	"net/http"
	"strings"
)

const logoutPage = htmlHead + `<form method="post" action="/logout">
<button>Log out</button>
<button name="all" value="yes">Log out all users everywhere</button>
</form>
`

// serveLogout shows the logout form on GET. On POST it ends the browser's session or, if the form
// has the field "all", every session. Without a secret there are no sessions.
func (a *authenticator) serveLogout(w http.ResponseWriter, r *http.Request) {
	id := a.sessionOf(r)
	switch {
	case len(a.secrets) == 0:
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	case id == "":
		http.Redirect(w, r, "/login", http.StatusSeeOther)
		return
	case r.Method != http.MethodPost:
		setPageHeader(w.Header())
		// With "no-referrer", the browser would not send the Origin header that isSameOrigin needs.
		w.Header().Set("Referrer-Policy", "same-origin")
		_, _ = io.WriteString(w, logoutPage)
		return
	case !isSameOrigin(r):
		refuse(w, http.StatusForbidden, "the logout request came from another site", "open /logout and press the button")
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, 4<<10) // far more than the form needs
	if err := a.sessions.end(r.Context(), id, r.PostFormValue("all") != ""); err != nil {
		refuse(w, http.StatusServiceUnavailable, "could not end the session, because the store does not respond: "+err.Error(), "try again when the store is available")
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil})
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}

// isSameOrigin reports whether a request comes from this listener's own form or from a tool other
// than a browser. The SameSite attribute is not enough, because a browser treats applications on
// other ports of this host as the same site.
func isSameOrigin(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return true
	case "": // a tool or an older browser; the Origin header decides
	default:
		return false
	}
	origin := r.Header.Get("Origin")
	_, host, _ := strings.Cut(origin, "://")
	return origin == "" || strings.EqualFold(host, r.Host)
}
