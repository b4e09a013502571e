package config

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
)

// bridgeDirectives lists the settings that the hints of a bridge name, with their form in a
// mosquitto.conf. That is empty if mosquitto has no such directive.
var bridgeDirectives = map[string]string{
	"clientId": "remote_clientid", "clientId=": "remote_clientid ", "notifications=local": "notifications_local_only true",
	"caFile": "bridge_cafile", "caPath": "bridge_capath", "certFile": "bridge_certfile", "keyFile": "bridge_keyfile",
	"startType=lazy": "start_type lazy", "threshold": "threshold",
	"maxQueuedMessages": "max_queued_messages", "maxInflight": "", "maxPublishRate": "",
}

// spellBridge returns those settings in the kind of source that has configured the bridge.
func (l *loader) spellBridge(prefix string) consumer.Spelling {
	spelling, address := consumer.Spelling{}, prefix+"address"
	for setting, directive := range bridgeDirectives {
		key, _, _ := strings.Cut(setting, "=")
		overridesFile := l.isSet(prefix+key) && l.settings[prefix+key].layer != baseLayer
		switch {
		case !l.isDirective(address):
			spelling[setting] = l.spelledLike(address, prefix+key) + setting[len(key):]
		case directive == "" || overridesFile:
			spelling[setting] = "--set " + prefix + setting
		default:
			spelling[setting] = directive
		}
	}
	return spelling
}
