package tools

import (
	"errors"
	"math"
	"slices"
	"strings"
)

// Passwd is the command line of passwd.
type Passwd struct {
	// Mosquitto selects the prompts, messages and exit statuses of mosquitto_passwd. Any of its
	// options sets it.
	Mosquitto bool

	File, User string
	Password   string // set if Batch is

	Batch, Create, Delete bool
	Convert               bool // hash the passwords of a plain-text file
	SHA512, Scram         bool
	Iterations            int
	Role                  string

	Conf, DataDir string // of the broker whose stored users may have the same name
}

func passwdOptions() []option[Passwd] {
	const tooFew = " argument given but not enough other arguments.\n"
	on := func(field func(*Passwd) *bool) func(*Passwd, string) error {
		return func(p *Passwd, _ string) error { *field(p) = true; return nil }
	}
	return []option[Passwd]{
		{passwd, "-b", "", "", "Take the password from the command line.", on(func(p *Passwd) *bool { return &p.Batch })},
		{passwd, "-c", "", "", "Create a new file, and overwrite an existing one.", on(func(p *Passwd) *bool { return &p.Create })},
		{passwd, "-D | --delete", "", "", "Remove the user.", on(func(p *Passwd) *bool { return &p.Delete })},
		{
			passwd, "-U", "", "", "Replace the plain-text passwords in the file with hashes.",
			on(func(p *Passwd) *bool { return &p.Convert }),
		},
		{
			passwd, "-H", "HASH", "-H" + tooFew, "Hash function: sha512-pbkdf2 (the default), or sha512 for mosquitto 1.6.",
			(*Passwd).setHash,
		},
		{
			passwd, "-I | --iterations", "N", "-I" + tooFew, "Number of hash iterations. More make both guessing and authentication " +
				"slower. Default: 10000, or 101 as mosquitto_passwd, which is enough for long random passwords.", (*Passwd).setIterations,
		},
		{
			passwd, "| --scram", "", "",
			"Also allow the user to authenticate with SCRAM-SHA-256 (MQTT 5). mosquitto cannot read such an entry.",
			on(func(p *Passwd) *bool { return &p.Scram }),
		},
		{
			passwd, "| --role", "ROLE", "role",
			"For a consoleUsers file: viewer, operator, publisher or provisioner. Default: keep the current role.",
			(*Passwd).setRole,
		},
		{
			passwd, "| --conf", "PATH", "path", "The broker's configuration, to warn if a stored user has the same name.",
			func(p *Passwd, path string) error { p.Conf = path; return nil },
		},
		{
			passwd, "| --data-dir", "DIR", "directory", "The broker's data directory, for the same warning.",
			func(p *Passwd, dir string) error { p.DataDir = dir; return nil },
		},
		{passwd, "| -h --help", "", "", "Print this help.", func(*Passwd, string) error { return errHelp }},
	}
}

func (p *Passwd) setHash(name string) error {
	p.SHA512 = name == "sha512"
	if !p.SHA512 && name != "sha512-pbkdf2" {
		return badArgument("Unknown hash type '%s'\n", name)
	}
	return nil
}

func (p *Passwd) setIterations(value string) error {
	n, err := parseNumber(p.Mosquitto, "--iterations", value)
	p.Iterations = int(max(min(n, math.MaxInt32), 0))
	if p.Mosquitto && n < 1 {
		return badArgument("Number of iterations must be > 0.\n")
	}
	return err
}

func (p *Passwd) setRole(role string) error {
	p.Role = role
	if !slices.Contains([]string{"viewer", "operator", "publisher", "provisioner"}, role) {
		return badArgument("--role must be viewer, operator, publisher or provisioner.\n")
	}
	return nil
}

// ParsePasswd parses the command line of passwd. If there is nothing to do, it prints the help or
// an error, and returns nil and the exit status.
func ParsePasswd(args []string, env Env) (_ *Passwd, status int) {
	p := &Passwd{Mosquitto: env.Mosquitto, Iterations: 10000}
	if env.Mosquitto {
		p.Iterations = 101
	}
	words, err := p.parse(&scanner[Passwd]{tool: passwd, mosquitto: env.Mosquitto, table: passwdOptions(), args: args})
	if err == nil {
		err = p.setArguments(words)
	}
	var f *failure
	switch {
	case err == nil:
		return p, exitOK
	case errors.As(err, &f):
		env.printError(f.stderr)
	default:
		env.print(help(passwd, env.Mosquitto))
		return nil, bit(p.Mosquitto)
	}
	if p.Mosquitto {
		return nil, exitFailed
	}
	return nil, exitUsage
}

// parse applies the options and returns the other words. mosquitto_passwd takes options only before
// the file name, so that a password may begin with a dash.
func (p *Passwd) parse(s *scanner[Passwd]) (words []string, err error) {
	for len(s.args) > 0 && (!p.Mosquitto || len(words) == 0) {
		word, _ := s.pop()
		if word == "--" && !s.mosquitto {
			break
		}
		if f := s.find(word[:min(2, len(word))]); f != nil && len(f.allNames(true)) > 0 {
			p.Mosquitto = true
		}
		switch f, err := s.apply(p, word); {
		case err != nil:
			return nil, err
		case f != nil:
		case strings.HasPrefix(word, "-") && word != "-" && !s.mosquitto:
			return nil, s.unknown(word)
		default:
			words = append(words, word)
		}
	}
	return append(words, s.args...), nil
}

func (p *Passwd) setArguments(words []string) error {
	for _, c := range []struct {
		conflict bool
		names    string
	}{
		{p.Create && p.Delete, "-c and -D"},
		{p.Create && p.Convert, "-c and -U"},
		{p.Delete && p.Convert, "-D and -U"},
		{p.Delete && p.Batch, "-b and -D"},
		{p.SHA512 && p.Scram, "-H sha512 and --scram"},
	} {
		if c.conflict {
			return badArgument("%s cannot be used together.\n", c.names)
		}
	}
	switch n, want := len(words), 2+bit(p.Batch); {
	case !p.Mosquitto && n != want:
		return badArgument("Expected a file and a user name. To pass the password too, use -b.\n")
	case p.Convert && n != 1:
		return badArgument("-U argument given but password file missing.\n")
	case p.Create && p.Batch && n < want:
		return badArgument("-c argument given but password file, username, or password missing.\n")
	case p.Create && n < want:
		return badArgument("-c argument given but password file or username missing.\n")
	case p.Delete && n < want:
		return badArgument("-D argument given but password file or username missing.\n")
	case !p.Create && !p.Delete && !p.Convert && n != want:
		return errHelp
	}
	if i := slices.Index(words, ""); i >= 0 {
		return badArgument("The %s is empty.\n", []string{"file name", "user name", "password"}[min(i, 2)])
	}
	words = append(words, "", "")
	p.File, p.User, p.Password = words[0], words[1], words[2]
	return nil
}
