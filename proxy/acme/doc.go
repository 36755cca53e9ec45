// Package acme obtains and renews certificates from an ACME CA such as Let's Encrypt (RFC 8555).
//
// # One order for the whole cluster
//
// A cluster has several proxies for the same host names. If each ordered its own certificates,
// they would exceed the CA's rate limits, and the CA's validation request would often reach a
// proxy that knows nothing of the order. The proxies therefore share one account and all
// certificates through the store, and each of them watches the store:
//
//  1. A proxy that finds a certificate missing or due takes a lock in the store and places the order.
//  2. It writes the challenge response to the store and waits for the other proxies to receive it.
//  3. The CA connects to any proxy, on port 80 (http-01) or port 443 (tls-alpn-01).
//  4. The ordering proxy encrypts the certificate and its private key with the cluster's secret
//     and writes them to the store, from which every proxy loads them.
//
// # When certificates are renewed
//
// A certificate is renewed at the time that the CA suggests (ACME Renewal Information, RFC 9773),
// or else when a third of its lifetime is left. CAs limit the rate of failed orders, so a failed
// order is retried after a minute, and the delay doubles up to an hour. Failures and suggested
// times are recorded in a schedule that all proxies share.
//
// # Keys in the store
//
// All keys begin with /pingd/proxy/acme/.
//
//	account        the private key of the account, encrypted
//	cert/<name>    a certificate chain and its private key, encrypted
//	token/<token>  the response to an http-01 challenge
//	proof/<name>   the certificate for a tls-alpn-01 challenge, encrypted
//	schedule       the schedule, as JSON
//	lock           the name of the proxy that may write these keys
package acme
