package keyspace

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"pingd/kv/engine/value"
	"pingd/kv/lua"
)

// Functions holds libraries of functions. They are no keys, and stay when those are flushed. Its
// zero value is empty. Its maps are never changed in place: snapshots and readers share them.
type Functions struct {
	libraries map[string]*lua.Library
	places    map[string]place // of functions by their names in lower case, as in Redis
	functions int
	bytes     int
}

type place struct {
	lib *lua.Library
	i   int // in Library.Functions
}

// Library returns a library by its name, nil if there is none.
func (f *Functions) Library(name string) *lua.Library { return f.libraries[name] }

// Find returns the library with a function, whose name may be in any case, and the place of the
// function in it; nil if there is none.
func (f *Functions) Find(name string) (lib *lua.Library, i int) {
	at := f.places[strings.ToLower(name)]
	return at.lib, at.i
}

// All returns the libraries in the order of their names.
func (f *Functions) All() []*lua.Library {
	return slices.SortedFunc(maps.Values(f.libraries), func(a, b *lua.Library) int { return strings.Compare(a.Name, b.Name) })
}

// Add adds libraries in the place of those that have their names. If another one has a function of
// the same name, it only returns that.
func (f *Functions) Add(libs ...*lua.Library) (taken string) {
	next := *f
	if next.libraries, next.places = maps.Clone(f.libraries), maps.Clone(f.places); next.libraries == nil {
		next.libraries, next.places = map[string]*lua.Library{}, map[string]place{}
	}
	for _, lib := range libs {
		next.drop(lib.Name)
	}
	for _, lib := range libs {
		for i, fn := range lib.Functions {
			name := strings.ToLower(fn.Name)
			switch next.places[name].lib {
			case nil:
				next.places[name] = place{lib, i}
			case lib: // its names differ only in their case: the first one counts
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

// Delete removes a library; false if there is none of that name.
func (f *Functions) Delete(name string) bool {
	if f.libraries[name] == nil {
		return false
	}
	f.libraries, f.places = maps.Clone(f.libraries), maps.Clone(f.places)
	f.drop(name)
	return true
}

func (f *Functions) drop(name string) {
	lib := f.libraries[name]
	if lib == nil {
		return
	}
	delete(f.libraries, name)
	for _, fn := range lib.Functions {
		delete(f.places, strings.ToLower(fn.Name))
	}
	f.functions -= len(lib.Functions)
	f.bytes -= libraryBytes(lib)
}

// Len returns the number of libraries and of their functions.
func (f *Functions) Len() (libraries, functions int) { return len(f.libraries), f.functions }

// functionOverhead is about what a function or library costs beside its texts.
const functionOverhead = 150

func libraryBytes(lib *lua.Library) int {
	n := functionOverhead + len(lib.Name) + len(lib.Source)
	for _, fn := range lib.Functions {
		n += functionOverhead + len(fn.Name) + len(fn.Description)
	}
	return n
}

// Bytes returns about how much memory the libraries take.
func (f *Functions) Bytes() int { return f.bytes }

func appendLibrary(dst []byte, lib *lua.Library) []byte {
	record := byte(recordLibrary)
	if lib.Delegated {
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

func decodeLibrary(d *value.Decoder, record byte) *lua.Library {
	lib := &lua.Library{Name: string(d.Bytes()), Source: string(d.Bytes()), Delegated: record == recordDelegatedLibrary}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		fn := lua.Function{Name: string(d.Bytes()), Flags: lua.Flags(d.Byte()), Described: d.Byte() != 0}
		fn.Description = string(d.Bytes())
		lib.Functions = append(lib.Functions, fn)
	}
	return lib
}
