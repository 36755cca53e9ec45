package server

import "strings"

// infoSections lists the sections of INFO in their order.
var infoSections = []struct {
	title  string
	extra  bool // not a default section: shown only by name, or for "all" and "everything"
	write  func(d *infoData, b *strings.Builder)
	exists func(d *infoData) bool // nil means always
}{
	{title: "Server", write: (*infoData).infoServer},
	{title: "Clients", write: (*infoData).infoClients},
	{title: "Memory", write: (*infoData).infoMemory},
	{title: "Persistence", write: (*infoData).infoPersistence},
	{title: "Stats", write: (*infoData).infoStats},
	{title: "Replication", write: (*infoData).infoReplication},
	{title: "CPU", write: (*infoData).infoCPU},
	{title: "Modules", write: func(*infoData, *strings.Builder) {}},
	{title: "Commandstats", extra: true, write: (*infoData).infoCommands},
	{title: "Latencystats", extra: true, write: (*infoData).infoLatencies},
	{title: "Errorstats", write: (*infoData).infoErrors},
	{title: "Cluster", write: func(_ *infoData, b *strings.Builder) { writeField(b, "cluster_enabled", 0) }},
	{title: "Raft", write: (*infoData).infoRaft},
	{title: "Etcd", write: (*infoData).infoEtcd, exists: (*infoData).hasEtcd},
	{title: "Keyspace", write: (*infoData).infoKeyspace},
}

// render returns the text of INFO [section ...]. A section is selected by its name or by one of the
// words default, all and everything. Without arguments, render returns the default sections.
func (d *infoData) render(sections [][]byte) string {
	want := map[string]bool{}
	for _, a := range sections {
		want[strings.ToLower(string(a))] = true
	}
	wantDefault := len(sections) == 0 || want["default"]
	wantAll := want["all"] || want["everything"]
	var b strings.Builder
	for _, s := range infoSections {
		selected := want[strings.ToLower(s.title)] || wantAll || (wantDefault && !s.extra)
		if !selected || (s.exists != nil && !s.exists(d)) {
			continue
		}
		if b.Len() > 0 {
			b.WriteString("\r\n")
		}
		b.WriteString("# " + s.title + "\r\n")
		s.write(d, &b)
	}
	return b.String()
}
