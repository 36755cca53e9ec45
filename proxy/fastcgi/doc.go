// Package fastcgi connects the proxy to FastCGI applications such as php-fpm.
//
// A Conn is a net.Conn that translates. The proxy writes a request to it as HTTP/1.1 text and reads
// the response from it as HTTP/1.1 text, so the rest of the proxy treats the application like any
// other backend. Each connection carries one request.
//
// A Site decides which script handles a path. FastCGI requires the length of a request body in
// advance, so a chunked body is first collected in a spool.
package fastcgi
