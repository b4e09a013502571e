package doctor

import "github.com/rocketmqtt/rocketmqtt/internal/config"

// ExamineLeniency recommends lenientMqtt.
func ExamineLeniency(cfg *config.Config) Finding {
	if cfg.Sessions.Lenient {
		return Finding{Text: "clients: lenientMqtt is on"}
	}
	return Finding{
		Level: Doubtful,
		Text:  "clients: lenientMqtt is off, so some common libraries stay offline after a restart or a temporary refusal",
		Hint:  "set lenientMqtt=true, unless your programs rely on the answers that it changes; see docs/reference/libraries.md",
	}
}
