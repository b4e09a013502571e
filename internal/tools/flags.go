package tools

import "cmp"

// ConnectionFlags declares, for kong, the options that bench shares with pub.
type ConnectionFlags struct {
	URL      string `short:"L" placeholder:"URL" help:"Broker and credentials as a URL: mqtt://user:password@host:1883, mqtts://, ws://host:8888/mqtt, wss:// or quic://."`
	Host     string `short:"h" help:"Broker host. Without -h, -p, -L or --unix, the address is taken from the local configuration."`
	Port     string `short:"p" help:"Broker port. Default: 1883, or 8883 with TLS."`
	Unix     string `placeholder:"FILE" help:"Connect to this Unix socket."`
	ID       string `short:"i" mayBeEmpty:"" help:"Prefix of the client IDs. Default: random IDs."`
	User     string `short:"u" aliases:"username" help:"User name."`
	Password string `short:"P" aliases:"pw" mayBeEmpty:"" help:"Password. Prefer the environment variable MQTT_PASSWORD, because other users of this machine can see the command line."`
	Version  string `short:"V" aliases:"protocol-version" default:"5" help:"MQTT version: 5, 3.1.1 or 3.1. mosquitto's names, such as mqttv311, also work."`
	Keep     string `short:"k" name:"keepalive" default:"60" help:"Keep-alive interval in seconds."`
	TLS      bool   `name:"tls" aliases:"tls-use-os-certs" help:"Use TLS and trust the system's CAs."`
	CAFile   string `name:"cafile" placeholder:"FILE" help:"Use TLS and trust the CAs in this PEM file."`
	CAPath   string `name:"capath" placeholder:"DIR" help:"Use TLS and trust the CAs in this directory."`
	Cert     string `placeholder:"FILE" help:"Client certificate (PEM)."`
	Key      string `placeholder:"FILE" help:"Private key of the client certificate (PEM)."`
	Insecure bool   `help:"Use TLS without checking the host name in the broker's certificate. Without --cafile, the certificate is not verified at all."`
}

// NewConnector returns a Connector for the flags. properties holds the arguments of each -D. Any
// error means that the flags are invalid.
func NewConnector(f *ConnectionFlags, local Source, properties [][]string, env Env) (*Connector, error) {
	o := newOptions(pub, env)
	for _, words := range properties {
		o.args = words[1:]
		if err := o.addProperty(words[0]); err != nil {
			return nil, err
		}
	}
	o.local, o.host = local, f.Host
	o.tls = tlsFlags{caFile: f.CAFile, caPath: f.CAPath, cert: f.Cert, key: f.Key, systemCAs: f.TLS, insecure: f.Insecure}
	if f.User != "" {
		o.user = &f.User
	}
	if f.Password != "" {
		o.password = &f.Password
	}
	err := cmp.Or(ifGiven(f.URL, o.setURL), ifGiven(f.Port, o.setPort), ifGiven(f.Unix, o.setSocket),
		ifGiven(f.Version, o.setVersion), ifGiven(f.Keep, o.setKeepAlive))
	if err != nil {
		return nil, err
	}
	if err := o.resolve(); err != nil {
		return nil, err
	}
	return o.connector()
}

func ifGiven(value string, set func(string) error) error {
	if value == "" {
		return nil
	}
	return set(value)
}
