package config

// Predecessor describes the mosquitto whose configuration file the broker runs with. It holds what
// that file says, even where a flag or a variable overrides it for this broker.
type Predecessor struct {
	Database  string // the path of its mosquitto.db, which may not exist; empty without persistence
	PIDFile   string
	Listeners []*Listener // only Socket, Port and BindAddress are set
}
