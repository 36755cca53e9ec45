// Package admin is the HTTP listener for operators that every process has:
//
//	/healthz   200 while the process lives                       without authentication
//	/readyz    200 while every role is ready, 503 with reasons   without authentication
//	/metrics   Prometheus                                        with the secret
//	/status    JSON: the status of every role                    with the secret
//	/          the monitor's page, or a list of the above        with the secret
//
// Requests that change something are refused, except for the login, the API of the proxy and,
// with Config.Actions, that of the page. The Host field of a request must name this machine, so
// that a website in a browser cannot reach it through a name of its own (DNS rebinding).
package admin
