package server

import (
	"context"

	"pingd/kv/acl"
)

// This file shares the server's users with the node's other client port, which serves etcd's API.

// Accounts returns this node's copy of the ACL users.
func (s *Server) Accounts() *acl.Accounts { return &s.accounts }

// RefreshAccounts waits until Accounts has every change that was made before the call. Without a
// majority it gives up after a few seconds.
func (s *Server) RefreshAccounts(ctx context.Context) { s.refreshUsers(ctx) }

// ACLLog returns the refusals that ACL LOG shows.
func (s *Server) ACLLog() *acl.Log { return &s.aclLog }
