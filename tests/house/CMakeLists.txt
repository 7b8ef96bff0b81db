# SPDX-License-Identifier: MIT
# The rules of the house.
foreach(rule include_direction docs_compare doc_links script_keys bench_table file_calls)
  klock_test(house.${rule} COST 5 COMMAND ${KLOCK_PYTHON} ${rule}.py)
  klock_test(house.${rule}_finds_faults COST 5 COMMAND ${KLOCK_PYTHON} ${rule}.py --self-test)
endforeach()
foreach(rule man_pages readme_commands)
  klock_test(house.${rule} DEEP COST 5 COMMAND ${KLOCK_PYTHON} ${rule}.py)
  klock_test(house.${rule}_finds_faults DEEP COST 5 COMMAND ${KLOCK_PYTHON} ${rule}.py --self-test)
endforeach()
klock_test(house.readme_picture DEEP COMMAND ${KLOCK_PYTHON} readme_picture.py)
klock_test(house.completions DEEP COST 20 COMMAND ${KLOCK_PYTHON} completions.py)
klock_test(house.new_setting DEEP COST 20 COMMAND ${KLOCK_PYTHON} new_setting.py)
klock_test(house.lint DEEP COST 20 COMMAND ${KLOCK_PYTHON} lint.py)
klock_test(house.format DEEP COST 20 COMMAND ${KLOCK_PYTHON} check_format.py)

klock_test(house.hardening COMMAND ${KLOCK_PYTHON} hardening.py ${PROJECT_BINARY_DIR})
klock_test(house.hardening_finds_faults COMMAND ${KLOCK_PYTHON} hardening.py --self-test)
klock_test(house.hardening_of_release DEEP COMMAND ${KLOCK_PYTHON} hardening.py ${PROJECT_SOURCE_DIR}/build/release)
set_tests_properties(house.hardening_of_release PROPERTIES FIXTURES_REQUIRED release)

klock_test(house.tidy DEEP COST 300 COMMAND ${KLOCK_PYTHON} tidy.py ${PROJECT_BINARY_DIR})
klock_test(house.tidy_finds_faults DEEP COMMAND ${KLOCK_PYTHON} tidy.py --self-test)

file(GLOB actionlint CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/build/tools/actionlint/root/bin/actionlint)
if(actionlint)
  klock_test(house.workflows DEEP COMMAND ${KLOCK_PYTHON} workflows.py ${actionlint})
endif()
