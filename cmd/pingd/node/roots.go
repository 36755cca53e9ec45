package node

import (
	"crypto/x509"
	"sync"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// trustPublicRoots trusts the authorities that browsers trust, where the system has no list
// of its own, as in the images. It takes 4 ms and 0.4 MB, so that only what speaks to
// servers outside the cluster calls it.
var trustPublicRoots = sync.OnceFunc(func() {
	roots := x509.NewCertPool()
	for r := range bundle.Roots() {
		c, err := x509.ParseCertificate(r.Certificate)
		switch {
		case err != nil: // a newer kind of certificate than this program's Go knows
		case r.Constraint != nil:
			roots.AddCertWithConstraint(c, r.Constraint)
		default:
			roots.AddCert(c)
		}
	}
	x509.SetFallbackRoots(roots)
})
