package config

// The values of --tls-auth-clients.
const (
	AuthYes      = "yes"
	AuthNo       = "no"
	AuthOptional = "optional"
	AuthAuto     = "auto"
)

// UsesTLS reports whether this process uses TLS for the cluster's own ports.
func (o *Options) UsesTLS() bool { return o.TLSCert != "" || o.TLSKey != "" || o.TLSCa != "" }

// AuthClients returns whether clients must present a certificate: AuthYes, AuthNo or AuthOptional.
// It returns AuthNo without --tls-ca, because a certificate could not be verified.
func (o *Options) AuthClients() string {
	switch {
	case o.TLSCert == "" || o.TLSCa == "":
		return AuthNo
	case o.TLSAuthClients != AuthAuto:
		return o.TLSAuthClients
	case len(o.OperatorPasswords()) > 0:
		return AuthOptional
	}
	return AuthYes
}

// checkTLS validates the TLS settings of the cluster, but not the contents of the files.
func (v *validator) checkTLS() {
	o := v.options
	v.checkOneOf("tls-auth-clients", o.TLSAuthClients, AuthAuto, AuthYes, AuthNo, AuthOptional)
	if !o.UsesTLS() {
		for _, f := range []struct{ flag, value string }{{"tls-auth-clients", o.TLSAuthClients}, {"tls-name", o.TLSName}} {
			if at, ok := o.Given[f.flag]; ok && at.Kind == FromFlag {
				v.report(v.format(f.flag, f.value), "has no effect without certificates", "--tls-cert=node.crt --tls-key=node.key --tls-ca=ca.crt")
			}
		}
		return
	}
	if o.TLSName != "" {
		if rule := checkHost(o.TLSName); rule != "" {
			v.invalid("tls-name", o.TLSName, rule, "pingd")
		}
	}
	certsAloneGrantAccess := o.AuthClients() == AuthYes && len(o.OperatorPasswords()) == 0
	if o.TLSLimitClients && !certsAloneGrantAccess && o.Command == "" {
		v.report(v.format("tls-limit-clients", true), "applies only to clusters with client certificates and no secret; otherwise the password determines a client's rights", "--app-secret-file=FILE gives applications a password with fewer rights")
	}
	switch {
	case o.TLSCert != "" && o.TLSKey == "":
		v.report(v.format("tls-cert", o.TLSCert), "needs its private key", "--tls-key=node.key")
	case o.TLSCert == "" && o.TLSKey != "":
		v.report(v.format("tls-key", o.TLSKey), "needs the certificate it belongs to", "--tls-cert=node.crt")
	case o.TLSCert == "" && o.Command == "" && v.hasPrivateListener():
		v.report(v.format("tls-ca", o.TLSCa), "enables TLS, but the listeners have no certificate", "--tls-cert=node.crt --tls-key=node.key")
	case o.TLSCa == "" && o.TLSAuthClients != AuthAuto && o.TLSAuthClients != AuthNo:
		v.report(v.format("tls-auth-clients", o.TLSAuthClients), "needs the CA that signs client certificates", "--tls-ca=ca.crt")
	case o.TLSCa == "" && !o.Secret.IsSet() && o.Command == "" && o.Starts(Store):
		v.report(v.format("tls-cert", o.TLSCert), "encrypts the traffic, but without --tls-ca or a secret anyone can join the cluster",
			"--tls-ca=ca.crt, or --secret-file=pingd.secret, created with "+createSecretCommand("pingd.secret"))
	}
}

// hasPrivateListener reports whether this process has a listener that uses --tls-cert.
func (v *validator) hasPrivateListener() bool {
	for _, l := range v.options.listenerSettings() {
		if l.private && l.addr != Off {
			return true
		}
	}
	return false
}
