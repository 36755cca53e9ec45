package router

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// ParseTCP parses a TCP listener, "[HOST]:PORT=TARGET [balance=ALGORITHM] [if-sni=HOST,...]
// [return=direct]". TARGET has the same syntax as in ParseSpec.
func ParseTCP(text string) (addr string, s Spec, err error) {
	addr, target, ok := strings.Cut(strings.TrimSpace(text), "=")
	if !ok || !strings.Contains(addr, ":") || strings.ContainsAny(addr, " /") {
		return "", s, fmt.Errorf("%q is not an address and a target, such as :5432=/db/servers/", text)
	}
	var names []string
	words := strings.Fields(target)
	for _, w := range words {
		if list, ok := strings.CutPrefix(w, "if-sni="); ok {
			for name := range strings.SplitSeq(strings.ToLower(list), ",") {
				if name == "" || hostProblem(name) != "" {
					return "", s, fmt.Errorf("if-sni: %q is not a host name, such as shop.example.org or *.example.org", name)
				}
				names = append(names, name)
			}
		}
	}
	words = slices.DeleteFunc(words, func(w string) bool { return strings.HasPrefix(w, "if-sni=") })
	directAddr, words, err := parseReturn(addr, words, names != nil)
	if err != nil {
		return "", s, err
	}
	// The remaining words have the syntax of an HTTP route, so parse them as a route for "/" and
	// then reject the options that need HTTP.
	if s, err = ParseSpec("/=" + strings.Join(words, " ")); err != nil {
		return "", s, err
	}
	s.ServerNames, s.Direct = names, directAddr
	hasHTTPOptions := s.Rules != nil || s.If != nil || s.Guard != nil || s.Errors != "" || s.Files != nil
	if hasHTTPOptions || s.UsesDefaultService() {
		return "", s, fmt.Errorf("rules and conditions apply only to HTTP routes; a TCP listener looks like %s=10.0.0.5:5432", addr)
	}
	if s.Cookie != "" {
		return "", s, errors.New("sticky applies only to HTTP routes; use balance=hash:client to keep a client on one backend")
	}
	hashes := s.Balance.algorithm().key != nil
	if hashes && s.Balance.String() != "hash:client" {
		return "", s, errors.New("balance: the only hash for TCP connections is hash:client")
	}
	// A service without a key prefix in the store is named after its port and server names, as in
	// tcp:443[shop.example.org].
	if s.Prefix == "" {
		s.Name = "tcp" + addr[strings.LastIndexByte(addr, ':'):]
		if names != nil {
			s.Name += "[" + strings.Join(names, ",") + "]"
		}
	}
	return addr, s, nil
}

// parseReturn removes the option return= from the words of a TCP listener. It returns the
// listener's address if the option asks for direct server return, in which the kernel forwards the
// packets and the backends reply straight to the clients.
func parseReturn(addr string, words []string, hasServerNames bool) (direct netip.AddrPort, rest []string, err error) {
	wanted, balance := false, ""
	for _, word := range words {
		switch key, value, _ := strings.Cut(word, "="); {
		case word == "return=direct":
			wanted = true
			continue
		case key == "return" || word == "direct":
			return direct, nil, fmt.Errorf("%q: the option for direct return is return=direct", word)
		case key == "balance":
			balance = value
		}
		rest = append(rest, word)
	}
	if !wanted {
		return direct, rest, nil
	}
	direct, err = netip.ParseAddrPort(addr)
	switch ip := direct.Addr(); {
	case err != nil || ip.IsUnspecified() || direct.Port() == 0:
		err = fmt.Errorf("direct return needs a virtual address and a port, such as 10.0.0.100:80, not %q", addr)
	case hasServerNames:
		err = errors.New("if-sni does not work with direct return, because the backend is chosen before the client sends any data")
	case balance != "" && balance != "hash:client":
		err = fmt.Errorf("balance=%s does not work with direct return, which hashes the client's address and port, or with balance=hash:client only its address", balance)
	}
	return direct, rest, err
}
