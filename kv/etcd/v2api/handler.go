// Package v2api serves version 2 of etcd's HTTP API.
package v2api

import (
	"net/http"

	"pingd/kv/etcd/access"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
)

// NewHandler returns the handler of all paths below /v2/. Waiting requests end with their context.
func NewHandler(s *store.Store, hub *watch.Hub, auth *access.Authority) http.Handler { panic("stub") }
