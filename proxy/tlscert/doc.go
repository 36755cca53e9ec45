// Package tlscert manages the key material of the proxy's TLS listeners.
//
// Certificates holds the certificates and picks one for each handshake by server name. They come
// from files (Files) and from package acme. TicketKeys are the session ticket keys that the proxies
// of a cluster share, and SecretBox encrypts private keys before they are written to the store.
//
// # Certificate files
//
// The loader accepts files as CAs and common tools produce them, in PEM or DER, and reads the host
// names from each certificate. The private key is either in the same file as the chain or in a file
// with a conventional name:
//
//	x.pem or x.crt   x.key, or x.pem.key
//	cert.pem         key.pem
//	fullchain.pem    privkey.pem (certbot)
//
// A directory stands for the certificate files in it and for certbot's files one level below it.
// Changed files are reloaded while the proxy runs. Each certificate is loaded on its own, and if
// its new files are unusable, its previous version stays in use.
package tlscert
