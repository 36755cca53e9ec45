package session

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"pingd/kv/resp"
)

// filter selects clients for CLIENT LIST and CLIENT KILL. A zero field matches all.
type filter struct {
	IDs         map[int64]bool // used by CLIENT LIST
	ID          int64          // used by CLIENT KILL
	Addr, LAddr string
	None        bool // matches no client: an address in the command is empty
	Type, User  string
	OlderThan   time.Duration
	SkipMe      bool // leave out the caller; checked by ClientKill, not by matches
}

// matches reports whether the client is selected.
func (f *filter) matches(c *Info) bool {
	return !f.None &&
		(f.IDs == nil || f.IDs[c.ID]) &&
		(f.ID == 0 || f.ID == c.ID) &&
		(f.Addr == "" || f.Addr == c.Addr) &&
		(f.LAddr == "" || f.LAddr == c.LAddr) &&
		(f.OlderThan == 0 || time.Since(c.Created) >= f.OlderThan) &&
		(f.User == "" || f.User == cmp.Or(c.User, "default")) &&
		(f.Type == "" || c.isType(f.Type))
}

// parseList parses the options of CLIENT LIST. It returns an error reply, or "".
func (f *filter) parseList(args [][]byte) (errText string) {
	switch {
	case len(args) == 0:
	case len(args) == 2 && strings.EqualFold(string(args[0]), "TYPE"):
		f.Type = strings.ToLower(string(args[1]))
		if !validType(f.Type) {
			return "ERR Unknown client type '" + resp.Quote(args[1]) + "'"
		}
	case len(args) > 1 && strings.EqualFold(string(args[0]), "ID"):
		f.IDs = make(map[int64]bool, len(args)-1)
		for _, a := range args[1:] {
			id, err := strconv.ParseInt(string(a), 10, 64)
			if err != nil {
				return "ERR Invalid client ID"
			}
			f.IDs[id] = true
		}
	default:
		return resp.MsgSyntax
	}
	return ""
}

// parseKill parses the filters of CLIENT KILL. known, which may be nil, reports whether a user
// other than "default" exists. It returns an error reply, or "".
func (f *filter) parseKill(args [][]byte, known func(user string) bool) (errText string) {
	if len(args)%2 != 0 {
		return resp.MsgSyntax
	}
	for i := 0; i < len(args); i += 2 {
		value := string(args[i+1])
		switch strings.ToUpper(string(args[i])) {
		case "ID":
			id, err := strconv.ParseInt(value, 10, 64)
			if err != nil || id < 1 {
				return "ERR client-id should be greater than 0"
			}
			f.ID = id
		case "MAXAGE":
			seconds, err := strconv.ParseInt(value, 10, 32)
			if err != nil {
				return "ERR maxage is not an integer or out of range"
			}
			if seconds < 1 {
				return "ERR maxage should be greater than 0"
			}
			f.OlderThan = time.Duration(seconds) * time.Second
		case "ADDR":
			f.Addr, f.None = value, f.None || value == ""
		case "LADDR":
			f.LAddr, f.None = value, f.None || value == ""
		case "USER":
			f.User = value
			if value != "default" && (known == nil || !known(value)) {
				return "ERR No such user '" + resp.Quote(args[i+1]) + "'"
			}
		case "TYPE":
			f.Type = strings.ToLower(value)
			if !validType(f.Type) {
				return "ERR Unknown client type '" + resp.Quote(args[i+1]) + "'"
			}
		case "SKIPME":
			switch strings.ToLower(value) {
			case "yes":
				f.SkipMe = true
			case "no":
				f.SkipMe = false
			default:
				return resp.MsgSyntax
			}
		default:
			return resp.MsgSyntax
		}
	}
	return ""
}
