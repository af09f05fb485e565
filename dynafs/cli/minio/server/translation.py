"""What MinIO's options and variables become, and the report of it."""

from collections.abc import Mapping

from dynafs.config.problems import Problems


class Translation:
    """The translation of MinIO's options and variables, as far as it has got.

    variables: the environment variables for `dynafs serve`.
    translated, ignored: lines that tell the operator what was translated or ignored. They contain no secret.
    """

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment
        #: MinIO's variables that nothing has taken yet. An empty one is not set.
        self.left = {
            name: value.strip() for name, value in environment.items() if name.startswith("MINIO_") and value.strip()
        }
        #: whether MINIO_CONFIG_ENV_FILE is missing, so that an absent variable may not be meant as absent
        self.lacks_file = False
        self.variables: dict[str, str] = {}
        self.translated: list[str] = []
        self.ignored: list[str] = []
        self.problems = Problems()

    def take(self, name: str) -> str:
        """Return the value of one of MinIO's variables, empty if it is not set."""
        return self.left.pop(name, "")

    def choose(self, option: str, value: str, name: str) -> tuple[str, str]:
        """Return (source, value) of an option, or else of the variable that stands for it."""
        if (inherited := self.take(name)) and value:
            self.ignore(name, f"{option} overrides it")
        return (option, value) if value else (name, inherited)

    def own(self, variable: str) -> str:
        """Return the value of one of our variables so far."""
        return self.variables.get(variable) or self._environment.get(variable, "")

    def set(self, source: str, variable: str, value: str, *, is_secret: bool = False) -> None:
        """Set one of our variables."""
        self.variables[variable] = value
        self.translated.append(f"{source} -> {variable}" + ("" if is_secret else f"={value}"))

    def default(self, variable: str, value: str) -> None:
        """Give one of our variables MinIO's default, unless it is set."""
        if not self.own(variable):
            self.set("MinIO's default", variable, value)

    def ignore(self, source: str, reason: str) -> None:
        """Note something that has no effect."""
        self.ignored.append(f"{source}: {reason}")
