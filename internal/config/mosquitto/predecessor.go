package mosquitto

import (
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// Predecessor returns what mosquitto itself uses when it runs with the translated file.
func (t *Translation) Predecessor() *config.Predecessor {
	values := map[string]string{}
	for _, s := range t.Settings {
		values[s.Key] = s.Value
	}

	p := &config.Predecessor{Database: t.Database, PIDFile: values["pidFile"]}
	for _, s := range t.Settings {
		switch listener, key, _ := strings.CutLast(s.Key, "."); {
		case !strings.HasPrefix(listener, "listener."):
		case key == "socket":
			p.Listeners = append(p.Listeners, &config.Listener{Socket: s.Value})
		case key == "port":
			port, _ := strconv.Atoi(s.Value) // the translation has validated it
			hosts := strings.Split(values[listener+".bindAddress"], ",")
			p.Listeners = append(p.Listeners, &config.Listener{Port: config.Port(port), BindAddress: hosts})
		}
	}
	return p
}
