package http1

import "bytes"

// sessionCookie is the name of the cookie that keeps an operator logged in at pingd's admin
// listeners. Cookies are not specific to a port, so a browser also sends it to the sites that the
// proxy serves on the same host. The proxy removes it, so that backends cannot steal the session.
const sessionCookie = "pingd"

// isSession reports whether a name=value pair of a Cookie header is an operator's session. The
// value must begin with a timestamp and a dot, which distinguishes it from an application's cookie
// with the same name.
func isSession(pair []byte) bool {
	value, ok := bytes.CutPrefix(pair, []byte(sessionCookie+"="))
	const minTimestampDigits = 10 // Unix time in seconds
	digits := 0
	for digits < len(value) && '0' <= value[digits] && value[digits] <= '9' {
		digits++
	}
	return ok && digits >= minTimestampDigits && digits < len(value) && value[digits] == '.'
}

// hasSession reports whether the Cookie header f contains an operator's session.
func (f *field) hasSession(buf []byte) bool {
	value := f.value.of(buf)
	if !bytes.Contains(value, []byte(sessionCookie+"=")) {
		return false
	}
	for pair := range bytes.SplitSeq(value, []byte{';'}) {
		if isSession(bytes.Trim(pair, " \t")) {
			return true
		}
	}
	return false
}

// appendOtherCookies appends each Cookie header that contains an operator's session, with the
// session removed.
func (r *Request) appendOtherCookies(dst, buf []byte) []byte {
	for i := range r.fields[:r.count] {
		f := &r.fields[i]
		if f.id != nameCookie || r.nominates(buf, f) || !f.hasSession(buf) {
			continue
		}
		separator := "Cookie: "
		for pair := range bytes.SplitSeq(f.value.of(buf), []byte{';'}) {
			pair = bytes.Trim(pair, " \t")
			if len(pair) > 0 && !isSession(pair) {
				dst = append(append(dst, separator...), pair...)
				separator = "; "
			}
		}
		if separator == "; " { // at least one cookie was written
			dst = append(dst, '\r', '\n')
		}
	}
	return dst
}
