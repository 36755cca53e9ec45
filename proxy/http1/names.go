package http1

// headerID identifies a header that the proxy acts on. All other headers are nameOther.
type headerID uint8

const (
	nameOther headerID = iota
	nameHost
	nameConnection
	nameContentLength
	nameTransferEncoding
	nameKeepAlive
	nameProxyConnection
	nameTE
	nameUpgrade
	nameExpect
	nameForwarded     // Forwarded, X-Real-IP and X-Forwarded-* except the three below
	nameForwardedFor  // X-Forwarded-For
	nameForwardedHost // X-Forwarded-Host
	nameForwardedProto
	nameIdempotencyKey
	nameRequestID // X-Request-Id
	nameHTTP2Settings
	nameDate
	nameVia
	nameTrailer
	nameMaxForwards
	nameCookie
	nameDestination
	nameLookalike // Content_Length or Transfer_Encoding
	nameRedundant // a framing header in a response that another header overrides or repeats
)

// identify returns the ID for a header name, which must consist of token characters. It runs for
// every header, so it narrows the name down to one candidate by its length and, if necessary, by
// its first letter. The expression c|0x20 converts a letter to lower case.
func identify(b []byte) headerID {
	switch len(b) {
	case 2:
		return match(b, "te", nameTE)
	case 3:
		return match(b, "via", nameVia)
	case 4:
		if b[0]|0x20 == 'h' {
			return match(b, "host", nameHost)
		}
		return match(b, "date", nameDate)
	case 6:
		if b[0]|0x20 == 'c' {
			return match(b, "cookie", nameCookie)
		}
		return match(b, "expect", nameExpect)
	case 7:
		if b[0]|0x20 == 'u' {
			return match(b, "upgrade", nameUpgrade)
		}
		return match(b, "trailer", nameTrailer)
	case 9:
		if b[0]|0x20 == 'x' {
			return matchLoose(b, "x-real-ip", nameForwarded)
		}
		return match(b, "forwarded", nameForwarded)
	case 10:
		if b[0]|0x20 == 'k' {
			return match(b, "keep-alive", nameKeepAlive)
		}
		return match(b, "connection", nameConnection)
	}
	return identifyLong(b)
}

// identifyLong continues identify for the remaining lengths.
func identifyLong(b []byte) headerID {
	if len(b) > 11 && b[0]|0x20 == 'x' && looseEqual(b[:12], "x-forwarded-") {
		return identifyForwarded(b)
	}
	switch len(b) {
	case 11:
		return match(b, "destination", nameDestination)
	case 12:
		if b[0]|0x20 == 'm' {
			return match(b, "max-forwards", nameMaxForwards)
		}
		return matchLoose(b, "x-request-id", nameRequestID)
	case 14:
		if b[0]|0x20 == 'h' {
			return match(b, "http2-settings", nameHTTP2Settings)
		}
		return matchFraming(b, "content-length", nameContentLength)
	case 15:
		return match(b, "idempotency-key", nameIdempotencyKey)
	case 16:
		return match(b, "proxy-connection", nameProxyConnection)
	case 17:
		return matchFraming(b, "transfer-encoding", nameTransferEncoding)
	}
	return nameOther
}

// matchFraming returns n if b is the framing header s. It returns nameLookalike if b has an
// underscore instead of the dash, because CGI and WSGI servers treat both spellings alike.
func matchFraming(b []byte, s string, n headerID) headerID {
	if foldEqual(b, s) {
		return n
	}
	return matchLoose(b, s, nameLookalike)
}

// identifyForwarded returns the ID for an X-Forwarded-* name. The proxy never reads a spelling with
// underscores, but removes it from the requests of untrusted clients, because CGI and WSGI servers
// treat X_Forwarded_For like X-Forwarded-For.
func identifyForwarded(b []byte) headerID {
	switch {
	case foldEqual(b, "x-forwarded-for"):
		return nameForwardedFor
	case foldEqual(b, "x-forwarded-host"):
		return nameForwardedHost
	case foldEqual(b, "x-forwarded-proto"):
		return nameForwardedProto
	}
	return nameForwarded
}

// match returns n if b is the name s in any case, and nameOther otherwise.
func match(b []byte, s string, n headerID) headerID {
	if foldEqual(b, s) {
		return n
	}
	return nameOther
}

// matchLoose is like match, but an underscore in b also matches a dash.
func matchLoose(b []byte, s string, n headerID) headerID {
	if looseEqual(b, s) {
		return n
	}
	return nameOther
}

// looseEqual is like foldEqual, but an underscore in b also matches a dash.
func looseEqual(b []byte, s string) bool {
	if len(b) != len(s) {
		return false
	}
	for i := range b {
		c := b[i]
		if c == '_' {
			c = '-'
		}
		if c|0x20 != s[i] {
			return false
		}
	}
	return true
}

// isHopByHop reports whether a proxy must not forward the header (RFC 9110 section 7.6.1). The
// Append methods handle Transfer-Encoding and Upgrade separately.
func (n headerID) isHopByHop() bool {
	switch n {
	case nameRedundant, nameConnection, nameKeepAlive, nameProxyConnection, nameTE, nameHTTP2Settings, nameUpgrade:
		return true
	}
	return false
}

// canBeNominated reports whether a Connection option may remove the header. Framing headers, Host
// and the headers that identify the client are kept even if Connection names them.
func (n headerID) canBeNominated() bool {
	switch n {
	case nameHost, nameContentLength, nameTransferEncoding, nameForwarded, nameForwardedFor,
		nameForwardedHost, nameForwardedProto, nameIdempotencyKey, nameRequestID, nameVia, nameDate, nameTrailer:
		return false
	}
	return true
}
