package health

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Kind is an entry of the catalog. It must not be modified.
type Kind struct {
	Name string
	Hint string // the usual remedy; empty if the remedy always depends on the case
	Link string // the console page with the details; by default, the page of the group

	// Warning is logged when a problem is raised, and Resolved when it is cleared or expires. Both
	// are optional. The problems of a source are not logged, because no event marks their start.
	Warning, Resolved string
	// WarnOnce omits the warning while another problem of this kind is raised.
	WarnOnce bool

	// TTL is for problems that no event ends. They expire this long after they were last raised. It
	// has to exceed the time between two observations, or the problem would flap.
	TTL time.Duration
	// OnlyWith keeps a problem out of Tracker.Report unless there is one of these kinds too.
	OnlyWith []*Kind
	// PrivateCause means that the cause may quote a file, so it must not be sent to other nodes.
	// The cause has to be added with Problem.WithCause or Tracker.Observe.
	PrivateCause bool

	group Group
}

// New returns a problem of this kind. text says what the node observed.
func (k *Kind) New(text string) Problem {
	return Problem{Name: k.Name, Text: text, Hint: k.Hint, Link: k.Link}
}

// Group is a set of kinds that are listed together.
type Group int

// The groups, in the order in which their problems are listed.
const (
	Readiness Group = iota
	Alerts
	RocketMQ
	Memory
	Ports
	Disk
	Reloads
	Bridges
	Users
	Certificates
	Damage
	Configuration
	Clients
	groupCount
)

// groups holds what the kinds of each group have in common.
var groups = [groupCount]struct {
	link   string
	public bool // /readyz, which has no authentication, may reveal the texts
	limit  int  // how many problems of each kind can be raised; 0 means defaultLimit
	byText bool // the problems are sorted by their texts, and equal ones are listed once
}{
	Readiness: {link: "/settings"},
	Alerts:    {link: "/storage"},
	// Some keys are topic names. Clients control them, so the limit is low. The texts omit them, so
	// several problems can read the same.
	RocketMQ:      {link: "/storage", public: true, limit: 20, byText: true},
	Memory:        {link: "/settings", public: true},
	Ports:         {link: "/settings", public: true},
	Disk:          {link: "/storage", public: true},
	Reloads:       {link: "/settings"},
	Bridges:       {link: "/bridges"},
	Users:         {link: "/settings"},
	Certificates:  {link: "/connect"},
	Damage:        {link: "/storage"},
	Configuration: {link: "/settings"},
	Clients:       {link: "/activity"},
}

// defaultLimit is far above the number of ports or files in a configuration.
const defaultLimit = 1000

// catalog holds the kinds by name. It does not change after the package is initialized.
var catalog = map[string]*Kind{}

func (g Group) declare(k Kind) *Kind {
	k.group = g
	k.Link = cmp.Or(k.Link, groups[g].link)
	catalog[k.Name] = &k
	return &k
}

// Names returns the names of all kinds, sorted.
func Names() []string { return slices.Sorted(maps.Keys(catalog)) }

// kindOf returns the kind with the given name. An unknown name has a kind without any rules.
func kindOf(name string) *Kind {
	if k := catalog[name]; k != nil {
		return k
	}
	return &Kind{Name: name}
}
