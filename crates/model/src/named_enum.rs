//! Enums whose variants have stable names.

/// Defines a fieldless enum with a name for each variant, and derives `ALL`, `NAMES`, `as_str` and `parse` from that one list.
#[macro_export]
macro_rules! named_enum {
    ($(#[$meta:meta])* $vis:vis enum $name:ident { $($(#[$doc:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$meta])*
        $vis enum $name {
            $($(#[$doc])* $variant,)*
        }

        impl $name {
            /// All variants, in declaration order.
            $vis const ALL: [Self; [$($text),*].len()] = [$(Self::$variant),*];

            /// All variants with their names, in declaration order.
            $vis const NAMES: &'static [(&'static str, Self)] = &[$(($text, Self::$variant)),*];

            /// The name in manifests, responses and messages.
            #[must_use]
            $vis const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                }
            }

            /// The inverse of [`as_str`](Self::as_str).
            #[must_use]
            $vis fn parse(text: &str) -> Option<Self> {
                Self::ALL.into_iter().find(|variant| variant.as_str() == text)
            }
        }
    };
}
