// Package admin implements the HTTP listener for operators that every process has:
//
//	/healthz    200 while the process is alive                    no authentication
//	/readyz     200 while every role is ready, or 503 and why     no authentication
//	/metrics    Prometheus metrics                                needs the secret
//	/status     the status of every role, as JSON                 needs the secret
//	/log        recent lines of the log                           needs the secret
//	/proxy/     the proxy's API                                   needs the secret
//	/program/   the API of "pingd run"                            needs the secret
//	/           the monitor page, or a list of these paths        needs the secret
//
// Tools send the secret in the Authorization header. Browsers log in at /login and get a session
// cookie, which is signed with a key derived from the secret and is therefore valid on every node.
//
// Only GET and HEAD are allowed, except for login and logout, the proxy and program APIs and, with
// Config.Actions, the page's API. A request's Host header must name this machine, so that a website
// cannot make a browser reach the listener under the website's own name (DNS rebinding).
package admin
