package direct

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// flows maps the address and port of each client to the backend of its connection.
type flows map[netip.AddrPort]backendID

// maxSharedFlows limits the flows in one key of the store, which then has at most 0.6 MB.
const maxSharedFlows = 10_000

// displaced returns the flows that the buckets would send to another backend, up to maxSharedFlows,
// and the number of flows beyond that limit. If buckets is nil, all flows count as displaced.
// byClient is Config.ByClient.
func (f flows) displaced(buckets []backendID, byClient bool) (result flows, omitted int) {
	var clients []netip.AddrPort
	for client, id := range f {
		if buckets == nil || buckets[bucketOf(client, byClient)] != id {
			clients = append(clients, client)
		}
	}
	if len(clients) > maxSharedFlows {
		slices.SortFunc(clients, netip.AddrPort.Compare) // the same choice each time
		clients, omitted = clients[:maxSharedFlows], len(clients)-maxSharedFlows
	}
	result = make(flows, len(clients))
	for _, client := range clients {
		result[client] = f[client]
	}
	return result, omitted
}

// contains reports whether f has every flow of other.
func (f flows) contains(other flows) bool {
	for client, id := range other {
		if own, ok := f[client]; !ok || own != id {
			return false
		}
	}
	return true
}

// encode returns the format of the store: a line "ADDRESS:PORT BACKEND" for each flow, with the
// backend's ID in hexadecimal.
func (f flows) encode() string {
	var text strings.Builder
	for client, id := range f {
		fmt.Fprintf(&text, "%s %x\n", client, uint32(id))
	}
	return text.String()
}

// decodeFlows merges the values of several keys. It skips invalid lines and clients whose address
// family is not the family of the virtual address.
func decodeFlows(values map[string]string, virtual netip.Addr) flows {
	result := flows{}
	for _, key := range slices.Sorted(maps.Keys(values)) { // later keys are newer
		for line := range strings.Lines(values[key]) {
			clientText, idText, _ := strings.Cut(strings.TrimSpace(line), " ")
			client, clientErr := netip.ParseAddrPort(clientText)
			id, idErr := strconv.ParseUint(idText, 16, 32)
			ip := client.Addr()
			valid := clientErr == nil && idErr == nil && ip.Zone() == ""
			sameFamily := ip.BitLen() == virtual.BitLen()
			if valid && sameFamily && len(result) < maxFlows {
				result[client] = backendID(id)
			}
		}
	}
	return result
}
