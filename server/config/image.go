package config

import "slices"

// ImageVariable is set by the container image. It does not begin with VARVE_, because it is no setting.
const ImageVariable = "IN_VARVE_IMAGE"

// ImageFolder is the image's volume.
const ImageFolder = "/data"

// lendImageDefaults gives the settings of a file the image's defaults, so that each other source overrides them.
func lendImageDefaults(env []string, file map[string]located) {
	if !slices.Contains(env, ImageVariable+"=1") {
		return
	}
	for name, text := range map[string]string{pathSetting: ImageFolder, "http.listen": ":7480"} {
		if _, given := file[name]; !given {
			file[name] = located{text: text, where: "the image"}
		}
	}
}
