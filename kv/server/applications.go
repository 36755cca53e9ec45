package server

import "pingd/kv/engine"

// applications is the account of clients with a password of applications. They appear as the user
// default, but ACL SETUSER does not change their rights.
var applications = newApplications()

func newApplications() *account {
	u := engine.Applications()
	a := &account{name: defaultUser}
	a.rights.Store(&rights{User: u, text: u.Encode(), reference: engine.ApplicationRights})
	return a
}
