// Package importer implements "pingd import". It converts the configuration files of HAProxy,
// nginx, Caddy, Traefik, confd, Redis and Sentinel to pingd's settings. It also rewrites a compose
// file that uses these programs into one that uses pingd.
//
// [File] recognizes the kind of a file by its content and calls the converter for that program,
// whose source files are named after it (nginx*.go, haproxy*.go and so on). A converter parses the
// file and collects settings in a [Result]. A directive that has no equivalent in pingd is never
// guessed at: the result lists it with its line and the reason.
package importer
