package config

import (
	"path/filepath"
	"slices"
	"strings"
)

// imagePrefix begins the variables in which the container image keeps its own values, such as
// ROCKETMQTT_IMAGE_BIND_ADDRESS. They rank below everything that the operator writes.
const imagePrefix = envPrefix + "IMAGE_"

// preferVolume decides between the image's volume and the dataDir of the operator's files. The
// files win if they name a fixed place. A path such as ${stateDir} suits any host, but lies outside
// the volume of a container. A volume that already holds a store is never left behind.
func (l *loader) preferVolume(image []setting, o *Options) {
	i := slices.IndexFunc(image, func(s setting) bool { return s.key == "dataDir" })
	chosen := l.settings["dataDir"]
	if i < 0 || chosen.layer == imageLayer || chosen.layer > filesLayer {
		return
	}
	volume := image[i]
	if filepath.IsAbs(chosen.text()) {
		if !o.hasStore(volume.text()) {
			return
		}
		if !isSamePath(chosen.text(), volume.text()) {
			l.warn("%s is not used, because %s already holds a store; to use it, stop the broker and move the files in %[2]s to %s",
				l.withSource("dataDir"), volume.text(), chosen.text())
		}
	}
	l.overridden = append(l.overridden, override{l.index["dataDir"], chosen, volume})
	volume.layer = imageLayer
	l.settings["dataDir"] = volume
}

// keepEarlierStore is for a mosquitto.conf that says nothing about persistence, where keys turn it
// on. Up to version 0.8, such a broker kept its data in the default of dataDir.
func (l *loader) keepEarlierStore(o *Options) {
	isDefault := l.settings["dataDir"].from == MosquittoDefault
	if isDefault && l.isSet("persistence", "store", "NAMESRV_ADDR") && o.hasStore(resolve(o.WorkDir, l.index["dataDir"].Default)) {
		delete(l.settings, "dataDir")
	}
}

func (o *Options) hasStore(dir string) bool { return o.HasStore != nil && o.HasStore(dir) }

// splitImage separates the image's variables from the others.
func splitImage(environ []string) (image, others []string) {
	for _, variable := range environ {
		if strings.HasPrefix(variable, imagePrefix) {
			image = append(image, variable)
		} else {
			others = append(others, variable)
		}
	}
	return image, others
}
