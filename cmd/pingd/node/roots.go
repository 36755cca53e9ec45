package node

import (
	"crypto/x509"
	"sync"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// trustPublicRoots installs the CAs that browsers trust as a fallback for systems without a CA
// bundle, such as pingd's container images. It costs 4 ms and 0.4 MB, so it is called only by
// features that connect to servers outside the cluster.
var trustPublicRoots = sync.OnceFunc(func() {
	roots := x509.NewCertPool()
	for r := range bundle.Roots() {
		c, err := x509.ParseCertificate(r.Certificate)
		switch {
		case err != nil: // a kind of certificate that this version of Go cannot parse
		case r.Constraint != nil:
			roots.AddCertWithConstraint(c, r.Constraint)
		default:
			roots.AddCert(c)
		}
	}
	x509.SetFallbackRoots(roots)
})
