// Package tlscert provides the certificates of the TLS listener, the keys of session
// tickets, and the encryption of private keys that proxies share through the store.
//
// Certificates come from files (Files) and from an ACME authority (Renewer). A file
// holds a chain and its key, or the key is in a file beside it: x.pem or x.crt with x.key;
// x.pem.key; cert.pem with key.pem; fullchain.pem with privkey.pem, as certbot writes them. A
// directory stands for the files in it and for those of certbot one level below. Host names
// are read from each certificate. Changed files are loaded while the proxy runs, each pair by
// itself: where one cannot be used, its previous certificate stays.
package tlscert
