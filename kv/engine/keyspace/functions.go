package keyspace

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"pingd/kv/engine/value"
	"pingd/kv/lua"
)

// Functions holds the libraries of Redis functions. Libraries are not keys, so FLUSHALL keeps them.
// The zero value is empty. The maps are never modified in place, because snapshots and readers
// share them.
type Functions struct {
	libraries map[string]*lua.Library
	byName    map[string]functionRef // keyed by function name in lower case, as in Redis
	functions int                    // in all libraries
	bytes     int
}

// functionRef identifies a function within a library.
type functionRef struct {
	lib *lua.Library
	i   int // index in lib.Functions
}

// Library returns the library with the given name, or nil.
func (f *Functions) Library(name string) *lua.Library { return f.libraries[name] }

// Find looks up a function by name, ignoring case. It returns the library and the index of the
// function in it, or a nil library.
func (f *Functions) Find(name string) (lib *lua.Library, i int) {
	at := f.byName[strings.ToLower(name)]
	return at.lib, at.i
}

// All returns the libraries in the order of their names.
func (f *Functions) All() []*lua.Library {
	return slices.SortedFunc(maps.Values(f.libraries), func(a, b *lua.Library) int { return strings.Compare(a.Name, b.Name) })
}

// Add adds libraries, replacing existing libraries with the same names. If a function name is
// already used by another library, Add changes nothing and returns that name.
func (f *Functions) Add(libs ...*lua.Library) (taken string) {
	next := *f
	next.libraries, next.byName = maps.Clone(f.libraries), maps.Clone(f.byName)
	if next.libraries == nil {
		next.libraries, next.byName = map[string]*lua.Library{}, map[string]functionRef{}
	}
	for _, lib := range libs {
		next.drop(lib.Name)
	}
	for _, lib := range libs {
		for i, fn := range lib.Functions {
			name := strings.ToLower(fn.Name)
			switch next.byName[name].lib {
			case nil:
				next.byName[name] = functionRef{lib: lib, i: i}
			case lib: // two names in one library differ only in case: the first wins
			default:
				return fn.Name
			}
		}
		next.libraries[lib.Name] = lib
		next.functions += len(lib.Functions)
		next.bytes += libraryBytes(lib)
	}
	*f = next
	return ""
}

// Delete removes a library and reports whether it existed.
func (f *Functions) Delete(name string) bool {
	if f.libraries[name] == nil {
		return false
	}
	f.libraries, f.byName = maps.Clone(f.libraries), maps.Clone(f.byName)
	f.drop(name)
	return true
}

// drop removes a library in place. The caller must have cloned the maps.
func (f *Functions) drop(name string) {
	lib := f.libraries[name]
	if lib == nil {
		return
	}
	delete(f.libraries, name)
	for _, fn := range lib.Functions {
		delete(f.byName, strings.ToLower(fn.Name))
	}
	f.functions -= len(lib.Functions)
	f.bytes -= libraryBytes(lib)
}

// Len returns the number of libraries and of their functions.
func (f *Functions) Len() (libraries, functions int) { return len(f.libraries), f.functions }

// functionOverhead is the approximate memory of a function or library without its strings.
const functionOverhead = 150

func libraryBytes(lib *lua.Library) int {
	n := functionOverhead + len(lib.Name) + len(lib.Source)
	for _, fn := range lib.Functions {
		n += functionOverhead + len(fn.Name) + len(fn.Description)
	}
	return n
}

// Bytes returns the approximate memory of the libraries.
func (f *Functions) Bytes() int { return f.bytes }

// appendLibrary appends the snapshot record of a library.
func appendLibrary(dst []byte, lib *lua.Library) []byte {
	record := byte(recordLibrary)
	if lib.Delegated { // the library belongs to applications, not to operators
		record = recordDelegatedLibrary
	}
	dst = value.AppendBytes(append(dst, record), []byte(lib.Name))
	dst = value.AppendBytes(dst, []byte(lib.Source))
	dst = binary.AppendUvarint(dst, uint64(len(lib.Functions)))
	for _, fn := range lib.Functions {
		described := byte(0)
		if fn.Described {
			described = 1
		}
		dst = append(value.AppendBytes(dst, []byte(fn.Name)), byte(fn.Flags), described)
		dst = value.AppendBytes(dst, []byte(fn.Description))
	}
	return dst
}

// decodeLibrary reads the record that appendLibrary wrote. record is its tag.
func decodeLibrary(d *value.Decoder, record byte) *lua.Library {
	lib := &lua.Library{Name: string(d.Bytes()), Source: string(d.Bytes()), Delegated: record == recordDelegatedLibrary}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		fn := lua.Function{Name: string(d.Bytes()), Flags: lua.Flags(d.Byte()), Described: d.Byte() != 0}
		fn.Description = string(d.Bytes())
		lib.Functions = append(lib.Functions, fn)
	}
	return lib
}
