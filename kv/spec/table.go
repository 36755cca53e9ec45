package spec

import (
	"fmt"
	"slices"
	"strings"
)

// Group is the section of Redis's documentation that a command belongs to.
type Group string

// The groups, with the names that COMMAND DOCS shows.
const (
	GroupBitmap       Group = "bitmap"
	GroupCluster      Group = "cluster"
	GroupConnection   Group = "connection"
	GroupGeneric      Group = "generic"
	GroupGeo          Group = "geo"
	GroupHash         Group = "hash"
	GroupHyperLogLog  Group = "hyperloglog"
	GroupList         Group = "list"
	GroupPubSub       Group = "pubsub"
	GroupScripting    Group = "scripting"
	GroupServer       Group = "server"
	GroupSet          Group = "set"
	GroupSortedSet    Group = "sorted-set"
	GroupStream       Group = "stream"
	GroupString       Group = "string"
	GroupTransactions Group = "transactions"
)

// groups holds the entries of each group.
var groups = map[Group][]Command{
	GroupBitmap:       bitmapCommands,
	GroupCluster:      clusterCommands,
	GroupConnection:   connectionCommands,
	GroupGeneric:      genericCommands,
	GroupGeo:          geoCommands,
	GroupHash:         hashCommands,
	GroupHyperLogLog:  hyperloglogCommands,
	GroupList:         listCommands,
	GroupPubSub:       pubsubCommands,
	GroupScripting:    scriptingCommands,
	GroupServer:       serverCommands,
	GroupSet:          setCommands,
	GroupSortedSet:    sortedSetCommands,
	GroupStream:       streamCommands,
	GroupString:       stringCommands,
	GroupTransactions: transactionCommands,
}

var table = buildTable(groups)

// commandTable indexes all commands and subcommands.
type commandTable struct {
	byName map[string]*Command
	all    []*Command // sorted by name
}

func buildTable(groups map[Group][]Command) *commandTable {
	t := &commandTable{byName: map[string]*Command{}}
	for group, list := range groups {
		for i := range list {
			t.add(&list[i], nil, group)
		}
	}
	slices.SortFunc(t.all, func(a, b *Command) int { return strings.Compare(a.Name, b.Name) })
	for i, c := range t.all {
		c.Index = i
	}
	return t
}

// add completes the entry of a command and adds it with its subcommands. container is nil unless c
// is a subcommand.
func (t *commandTable) add(c, container *Command, group Group) {
	c.Group, c.Level = group, max(c.Level, 1)
	if container != nil {
		c.Name, c.isSub = container.Name+"|"+c.Name, true
		c.Level = max(c.Level, container.Level)
		c.Flags |= container.Flags & inheritedFlags
	}
	if _, _, _, movable := c.keyRange(); movable {
		c.Flags |= MovableKeys
	}
	if t.byName[c.Name] != nil || len(c.Name) > maxNameLen {
		panic(fmt.Sprintf("command %s is defined twice, or its name is too long", c.Name))
	}
	t.byName[c.Name] = c
	t.all = append(t.all, c)
	for i := range c.Subs {
		t.add(&c.Subs[i], c, group)
	}
}

// maxNameLen limits the length of a command's name, in bytes.
const maxNameLen = 32

// lowerName returns name in lower case, using buf to avoid an allocation. It returns false if name
// is too long to be a command.
func lowerName(buf *[maxNameLen]byte, name []byte) (lower []byte, ok bool) {
	if len(name) > maxNameLen {
		return nil, false
	}
	for i, b := range name {
		if 'A' <= b && b <= 'Z' {
			b += 'a' - 'A'
		}
		buf[i] = b
	}
	return buf[:len(name)], true
}

// Find returns the command that args call, or nil if it is unknown. For a container command with
// arguments, it returns the subcommand. Names are not case-sensitive. The result must not be
// changed.
func Find(args [][]byte) *Command {
	if len(args) == 0 {
		return nil
	}
	var buf [maxNameLen]byte
	name, ok := lowerName(&buf, args[0])
	if !ok {
		return nil
	}
	c := table.byName[string(name)]
	if c == nil || c.isSub {
		return nil
	}
	if len(c.Subs) == 0 || len(args) == 1 {
		return c
	}
	return c.findSub(args[1])
}

// findSub returns the subcommand with the given name, or nil.
func (c *Command) findSub(name []byte) *Command {
	var buf [maxNameLen]byte
	word, ok := lowerName(&buf, name)
	for i := range c.Subs {
		if sub := &c.Subs[i]; ok && sub.Name[len(c.Name)+1:] == string(word) { // the part after "container|"
			return sub
		}
	}
	return nil
}

// Container returns the container command that args begin with, or nil if they begin with any other
// command.
func Container(args [][]byte) *Command {
	if c := Find(args[:min(len(args), 1)]); c != nil && len(c.Subs) > 0 {
		return c
	}
	return nil
}

// Named returns the command with a name such as "get" or "client|list", or nil. The name is not
// case-sensitive.
func Named(name string) *Command { return table.byName[strings.ToLower(name)] }

// Len returns the number of commands, subcommands included.
func Len() int { return len(table.all) }

// All returns every command, subcommands and hidden ones included, sorted by name. The
// slice must not be changed.
func All() []*Command { return table.all }

// Shown returns the commands that COMMAND shows, sorted by name, without subcommands.
func Shown() []*Command {
	return slices.DeleteFunc(slices.Clone(table.all), func(c *Command) bool { return c.isSub || c.Is(Hidden) })
}

// ShownSubs returns the subcommands that COMMAND shows, sorted by name.
func (c *Command) ShownSubs() []*Command {
	subs := make([]*Command, 0, len(c.Subs))
	for i := range c.Subs {
		if sub := &c.Subs[i]; !sub.Is(Hidden) {
			subs = append(subs, sub)
		}
	}
	return subs
}

// ShownNames returns the sorted names of the commands and subcommands that COMMAND shows and for
// which keep returns true.
func ShownNames(keep func(*Command) bool) []string {
	var list []string
	for _, c := range table.all {
		if !c.Is(Hidden) && keep(c) {
			list = append(list, c.Name)
		}
	}
	return list
}
