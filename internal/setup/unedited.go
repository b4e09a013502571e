package setup

import (
	"bytes"

	"github.com/rocketmqtt/rocketmqtt/conf"
)

// packagedServiceConf is the file that the deb and rpm packages install. It never changes, because
// dpkg would then ask about every edited copy.
const packagedServiceConf = `# service.conf configures authentication and message storage. Write one key=value per line.
# /usr/share/rocketmqtt/conf/service.conf describes every key and its default.
`

// IsUnedited reports whether a service.conf is empty, or as a package or an archive has shipped it.
func IsUnedited(text []byte) bool {
	return len(bytes.TrimSpace(text)) == 0 || string(text) == packagedServiceConf || string(text) == conf.Service
}
