"""The declarations of the settings, by section. `config.model` joins them into `Config`."""
