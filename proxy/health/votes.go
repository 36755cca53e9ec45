package health

// Votes counts what the other proxies have found about a backend. The zero value is correct for a
// single proxy.
type Votes struct {
	// Others is the number of other proxies that check the backend. Down is how many of them have
	// found it down.
	Others, Down int
}

// Decide returns the effective state of the backend, given this proxy's own result.
//
// A backend is down if a majority of the proxies, including this proxy, have found it down. That
// holds even if this proxy can reach the backend, because its own result may be old or its network
// path may differ. If this proxy is in a minority that has found the backend down, the backend is
// Refusing. It then gets no traffic while another backend is up, but a proxy with a broken link
// does not reject all requests.
func (v Votes) Decide(own State) State {
	down := v.Down
	if own == Down {
		down++
	}
	proxies := v.Others + 1
	switch {
	case 2*down > proxies: // a majority
		if own == New {
			return New // New gets no traffic either, and waits for its first check
		}
		return Down
	case own == Down:
		return Refusing
	}
	return own
}
