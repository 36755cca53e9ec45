package settings

import (
	"strings"

	"pingd/kv/resp"
)

// ConfigGet implements CONFIG GET pattern [pattern ...].
func (t *Table) ConfigGet(w *resp.Writer, args [][]byte) {
	found := t.match(args[2:])
	w.Map(len(found))
	for _, p := range found {
		w.BulkString(p.name)
		w.BulkString(p.value)
	}
}

// ConfigSet implements CONFIG SET name value [name value ...].
func (t *Table) ConfigSet(w *resp.Writer, args [][]byte) {
	if len(args)%2 != 0 {
		w.Fail(resp.MsgSyntax)
		return
	}
	pairs := make([]pair, 0, len(args)/2-1)
	for i := 2; i < len(args); i += 2 {
		pairs = append(pairs, pair{name: string(args[i]), value: string(args[i+1])})
	}
	if err := t.set(pairs); err != nil {
		w.Fail(err.Error())
		return
	}
	w.OK()
}

// Help implements CONFIG HELP.
func Help(w *resp.Writer) {
	w.Help("CONFIG", strings.Split(strings.TrimSpace(`
GET <pattern> [<pattern> ...]
    Return the settings of this node whose names match a pattern.
SET <setting> <value> [<setting> <value> ...]
    Change settings of this node until it restarts.
RESETSTAT
    Reset the counters of INFO.
REWRITE
    Not supported: settings are not saved to a file.`), "\n")...)
}
