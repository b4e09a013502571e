package hook

import (
	"errors"
	"net/http"
	"strings"
)

// The values of the httpPreset setting.
const (
	EMQX4    = "emqx4"
	EMQX5    = "emqx5"
	GoAuth   = "go-auth"
	NanoMQ   = "nanomq"
	RabbitMQ = "rabbitmq"
	VerneMQ  = "vernemq"
)

// Presets returns the names of the presets.
func Presets() []string { return []string{EMQX4, EMQX5, GoAuth, RabbitMQ, VerneMQ, NanoMQ} }

// passesSharePrefix reports whether a preset's broker asks about the whole filter of a shared
// subscription, such as $share/workers/jobs/#.
func passesSharePrefix(name string) bool { return name == GoAuth || name == VerneMQ || name == NanoMQ }

// preset is the protocol of one broker: the default bodies of its requests, and how it reads a
// response. contract_test.go lists each protocol in full.
type preset struct {
	login, superuser, publish, subscribe string
	decode                               decoder
}

// decoder interprets a response. It returns an error if the server has failed or was not
// understood. Clients are then told to try again, and nothing is cached.
type decoder func(r *response) (Answer, error)

const (
	jsonLogin = `{"clientid":"${clientid}","username":"${username}","password":"${password}"}`
	jsonACL   = `{"clientid":"${clientid}","username":"${username}","action":"${action}","topic":"${topic}"}`
	formLogin = "clientid=${clientid}&username=${username}&password=${password}"
	formACL   = "access=${access}&username=${username}&clientid=${clientid}&ipaddr=${peerhost}&topic=${topic}"

	emqx5ACL = `{"clientid":"${clientid}","username":"${username}","peerhost":"${peerhost}","action":"${action}",` +
		`"topic":"${topic}","qos":"${qos}","retain":"${retain}"}`
	goAuthACL = `{"username":"${username}","clientid":"${clientid}","topic":"${topic}","acc":${acc}}`

	verneClient = `{"mountpoint":"","client_id":"${clientid}","username":${username_or_null},`

	// RabbitMQ's MQTT plugin uses the virtual host "/" and the exchange amq.topic by default.
	rabbitUser     = "username=${username}&vhost=%2F"
	rabbitVhost    = rabbitUser + "&ip=${peerhost}&tags=${tags}&client_id=${clientid}"
	rabbitResource = rabbitUser + "&resource=${resource}&name=${name}&permission=${permission}&tags=${tags}&client_id=${clientid}"
	rabbitTopic    = rabbitUser + "&resource=topic&name=amq.topic&permission=${permission}&tags=${tags}&routing_key=${routing_key}" +
		"&variable_map.client_id=${clientid}&variable_map.username=${username}&variable_map.vhost=%2F"
)

// presetOf returns a preset. answer is Hook.Answer.
func presetOf(name, answer string) preset {
	switch name {
	case EMQX4:
		const acl = formACL + "&mountpoint=${mountpoint}"
		return preset{formLogin, "clientid=${clientid}&username=${username}", acl, acl, decodeEMQX4}
	case EMQX5:
		return preset{jsonLogin, "", emqx5ACL, emqx5ACL, decodeEMQX5}
	case GoAuth:
		return preset{jsonLogin, `{"username":"${username}"}`, goAuthACL, goAuthACL, goAuthDecoder(answer)}
	case NanoMQ:
		return preset{formLogin, formLogin, formACL, formACL, decodeEMQX4}
	case RabbitMQ:
		return preset{rabbitUser + "&client_id=${clientid}&password=${password}", "", rabbitTopic, rabbitTopic, decodeRabbitMQ}
	case VerneMQ:
		return preset{
			login: verneClient + `"password":${password_or_null},"peer_addr":"${peerhost}","peer_port":${peerport},` +
				`"clean_session":${clean_session}}`,
			publish:   verneClient + `"qos":${qos},"topic":"${topic}","retain":${retain}}`,
			subscribe: verneClient + `"topics":[{"topic":"${topic}","qos":${qos}}]}`,
			decode:    decodeVerneMQ,
		}
	}
	p := preset{jsonLogin, `{"clientid":"${clientid}","username":"${username}"}`, jsonACL, jsonACL, decodeAny}
	switch answer {
	case AnswerStatus:
		p.decode = decodeStatus
	case AnswerText:
		p.decode = goAuthDecoder(AnswerText)
	}
	return p
}

// decodeAny is the default without a preset. It accepts the explicit answers of all brokers.
func decodeAny(r *response) (Answer, error) {
	switch {
	case r.status == http.StatusNoContent:
		return Answer{Decision: Allow}, nil
	case r.status == http.StatusUnauthorized || r.status == http.StatusForbidden:
		return Answer{}, nil
	case r.status/100 != 2:
		return Answer{}, r.statusError()
	}
	b := r.read()
	// mosquitto-go-auth: any text but "ok" is an error message
	if b.meaning == silent && b.isText() {
		return Answer{}, nil
	}
	return b.answer()
}

// decodeStatus decides by the HTTP status code, unless the body contradicts it.
func decodeStatus(r *response) (Answer, error) {
	if r.status/100 != 2 {
		return r.refusal()
	}
	b := r.read()
	// A body without a decision may be the server's own record of the user, in which is_superuser
	// is not about MQTT.
	if b.meaning == silent {
		b.meaning, b.authoritative = allows, false
	}
	return b.answer()
}

// decodeEMQX4 decodes responses for EMQX 4 and NanoMQ. Both accept only status 200, and take no
// permissions from the body.
func decodeEMQX4(r *response) (Answer, error) {
	if r.status != http.StatusOK {
		return r.refusal()
	}
	a, err := decodeStatus(r)
	a.Fields = nil
	return a, err
}

// decodeEMQX5 decodes responses for EMQX 5, but fails closed. EMQX itself passes a failure on to
// the next source, which allows by default.
func decodeEMQX5(r *response) (Answer, error) {
	switch {
	case r.status == http.StatusNoContent:
		return Answer{Decision: Allow}, nil
	case r.status != http.StatusOK:
		a, err := r.refusal()
		// A server may answer 404 for a user that the next authentication method knows. A topic is
		// denied instead, because ignoring the response would let the ACL file allow it.
		isClientError := err == nil && r.status/100 == 4
		isExplicitDenial := r.status == http.StatusUnauthorized || r.status == http.StatusForbidden
		if r.isLogin && isClientError && !isExplicitDenial {
			a = Answer{Decision: Ignore}
		}
		return a, err
	case r.mediaType != "" && r.mediaType != mediaJSON && r.mediaType != mediaForm:
		return Answer{}, errors.New("the response is neither JSON nor a form")
	}

	b := r.read()
	return b.answerIf(b.fields["result"] == "allow")
}

func decodeVerneMQ(r *response) (Answer, error) {
	if r.status != http.StatusOK {
		return r.refusal()
	}
	b := r.read()
	b.authoritative = false
	return b.answerIf(b.isJSON() && b.fields["result"] == "ok")
}

func decodeRabbitMQ(r *response) (Answer, error) {
	if r.status != http.StatusOK && r.status != http.StatusCreated {
		return r.refusal()
	}
	b := r.read()
	word, tags, _ := strings.Cut(strings.ToLower(b.text), " ")
	if b.meaning == ignores {
		b.meaning = garbled
	}
	a, err := b.answerIf(word == "allow" && (r.isLogin || tags == ""))
	a.Tags = strings.Join(strings.Fields(tags), " ")
	return a, err
}

// goAuthDecoder returns the decoder for an http_response_mode of mosquitto-go-auth. If the mode is
// not configured, only responses that unambiguously allow the request are accepted. The plugin's
// default mode is "status", but assuming that mode would grant access when a server in text mode
// returns an error message.
func goAuthDecoder(mode string) decoder {
	return func(r *response) (Answer, error) {
		if r.status/100 != 2 {
			return r.refusal()
		}

		b := r.read()
		b.authoritative = false
		if !b.fitsGoAuthMode(mode) {
			return Answer{Reason: b.goAuthHint(mode)}, nil
		}

		// The body can still contradict the status, or ask for an unsupported feature.
		if b.meaning == silent {
			b.meaning = allows
		}
		return b.answer()
	}
}

// fitsGoAuthMode reports whether the body has the form that an allow has in the given mode.
func (b *body) fitsGoAuthMode(mode string) bool {
	switch mode {
	case AnswerStatus:
		return true
	case AnswerText:
		return b.text == "ok"
	case AnswerJSON:
		return b.field("ok") == true
	}
	return b.text == "" || strings.EqualFold(b.text, "ok") || b.field("ok") == true
}

// goAuthHint explains a refusal that may come from a server in status mode.
func (b *body) goAuthHint(mode string) error {
	if mode != "" || b.meaning == denies {
		return nil
	}
	return errors.New(`the body is not "ok": if http_response_mode was status, set httpLoginAnswer and httpAclAnswer to status`)
}
