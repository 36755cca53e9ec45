package server

import "strings"

// infoSections lists the sections of INFO in their order.
var infoSections = []struct {
	title string
	extra bool // not a default section: shown only by name, or for "all" and "everything"
	write func(d *infoData, b *strings.Builder)
}{
	{"Server", false, (*infoData).infoServer},
	{"Clients", false, (*infoData).infoClients},
	{"Memory", false, (*infoData).infoMemory},
	{"Persistence", false, (*infoData).infoPersistence},
	{"Stats", false, (*infoData).infoStats},
	{"Replication", false, (*infoData).infoReplication},
	{"CPU", false, (*infoData).infoCPU},
	{"Modules", false, func(*infoData, *strings.Builder) {}},
	{"Commandstats", true, (*infoData).infoCommands},
	{"Latencystats", true, (*infoData).infoLatencies},
	{"Errorstats", false, (*infoData).infoErrors},
	{"Cluster", false, func(_ *infoData, b *strings.Builder) { writeField(b, "cluster_enabled", 0) }},
	{"Raft", false, (*infoData).infoRaft},
	{"Keyspace", false, (*infoData).infoKeyspace},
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
		if !selected {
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
