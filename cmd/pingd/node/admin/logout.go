package admin

import (
	"io"
	"net/http"
	"strings"
)

const logoutPage = pageHead + `<form method="post" action="/logout">
<button>Log out</button>
<button name="all" value="yes">Log out everywhere, and all others too</button>
</form>
`

// serveLogout shows the form, and ends the session of the browser, or all sessions.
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
		// With "no-referrer" the browser would not say that the form is ours.
		w.Header().Set("Referrer-Policy", "same-origin")
		_, _ = io.WriteString(w, logoutPage)
		return
	case !ownForm(r):
		refuse(w, http.StatusForbidden, "another site asks to end this session", "open /logout and press the button")
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, 4<<10)
	if err := a.sessions.end(r.Context(), id, r.PostFormValue("all") != ""); err != nil {
		refuse(w, http.StatusServiceUnavailable, "the store does not answer, so the session goes on: "+err.Error(), "try again once it does")
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil})
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}

// ownForm reports whether a form of this listener was sent, or a tool asks. Applications at other
// ports of this host are the same site to a browser, which sends them the cookie.
func ownForm(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return true
	case "":
	default:
		return false
	}
	origin := r.Header.Get("Origin")
	_, host, _ := strings.Cut(origin, "://")
	return origin == "" || strings.EqualFold(host, r.Host)
}
