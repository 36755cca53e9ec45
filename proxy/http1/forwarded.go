package http1

import (
	"bytes"
	"net/netip"
)

// Proxies report the origin of a request in X-Forwarded-For and X-Forwarded-Proto, which no
// standard defines, or in Forwarded (RFC 7239). The functions in this file accept the variants that
// occur in practice.

// EachForwardedFor calls fn with each forwarded client address, starting with the address that the
// nearest proxy added, until fn returns false. It reads X-Forwarded-For or, if there is no such
// header, Forwarded. An element that is not an address, such as "unknown", ends the list.
func (r *Request) EachForwardedFor(buf []byte, fn func(netip.Addr) bool) {
	_, useXFF := r.value(buf, nameForwardedFor)
	for i := r.count - 1; i >= 0; i-- {
		f := &r.fields[i]
		wanted := (useXFF && f.id == nameForwardedFor) || (!useXFF && f.hasName(buf, "forwarded"))
		if !wanted {
			continue
		}
		// Split from the end and ignore quotes. The beginning of the list comes from the client,
		// and an unbalanced quote there must not swallow the elements that proxies have added.
		list := f.value.of(buf)
		for more := true; more; {
			at := bytes.LastIndexByte(list, ',')
			element := trimSpace(list[at+1:])
			more = at >= 0
			if more {
				list = list[:at]
			}
			if len(element) == 0 {
				continue
			}
			if !useXFF {
				element = forwardedParam(element, "for")
			}
			addr, ok := nodeAddr(element)
			if !ok || !fn(addr) {
				return
			}
		}
	}
}

// nodeAddr parses an address, which may have a port, brackets and quotes.
func nodeAddr(b []byte) (netip.Addr, bool) {
	b = trimSpace(bytes.Trim(b, `"`))
	if len(b) > 0 && b[0] == '[' {
		end := bytes.IndexByte(b, ']')
		if end < 0 {
			return netip.Addr{}, false
		}
		b = b[1:end]
	} else if i := bytes.IndexByte(b, ':'); i >= 0 && bytes.IndexByte(b[i+1:], ':') < 0 { // exactly one colon: IPv4 with a port
		b = b[:i]
	}
	addr, err := netip.ParseAddr(string(b))
	return addr.Unmap().WithZone(""), err == nil
}

// forwardedParam returns the value of a parameter in one element of a Forwarded header, or nil.
func forwardedParam(element []byte, name string) []byte {
	for len(element) > 0 {
		var pair []byte
		pair, element, _ = bytes.Cut(element, []byte(";"))
		key, value, _ := bytes.Cut(pair, []byte("="))
		if bytes.EqualFold(trimSpace(key), []byte(name)) {
			return trimSpace(value)
		}
	}
	return nil
}

// ForwardedSecure reports whether the original client used TLS, according to the forwarding
// headers. If a header holds a list, its first element describes that client.
func (r *Request) ForwardedSecure(buf []byte) bool {
	if v, ok := r.value(buf, nameForwardedProto); ok {
		return isSecure(v)
	}
	if v := r.Value(buf, "forwarded"); len(v) > 0 {
		first, _, _ := bytes.Cut(v, []byte(","))
		return isSecure(forwardedParam(first, "proto"))
	}
	return isSecure(r.Value(buf, "x-forwarded-scheme")) || bytes.EqualFold(r.Value(buf, "x-forwarded-ssl"), []byte("on"))
}

// isSecure reports whether the first scheme in list uses TLS.
func isSecure(list []byte) bool {
	first, _, _ := bytes.Cut(list, []byte(","))
	first = trimSpace(bytes.Trim(trimSpace(first), `"`))
	return bytes.EqualFold(first, []byte("https")) || bytes.EqualFold(first, []byte("wss"))
}

// hasName reports whether the header has this name, which must be in lower case.
func (f *field) hasName(buf []byte, name string) bool {
	return int(f.nameEnd-f.start) == len(name) && bytes.EqualFold(buf[f.start:f.nameEnd], []byte(name))
}
