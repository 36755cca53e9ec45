// Package importer turns configurations of HAProxy, nginx, Caddy, Traefik, confd, Redis and Sentinel into
// settings of pingd, and compose files with such services into ones with pingd. What has no counterpart is listed with its line and the reason, never guessed.
package importer
